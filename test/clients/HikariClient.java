// SPDX-License-Identifier: PostgreSQL
//
// Writes through pgjdbc and HikariCP. SoakClients.pm describes the arguments and the output.

import com.zaxxer.hikari.HikariDataSource;
import java.io.File;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import org.postgresql.ds.PGSimpleDataSource;

public class HikariClient {
    static final AtomicLong ids = new AtomicLong();
    static volatile long lastAcknowledged;
    static boolean reads;

    public static void main(String[] arguments) throws InterruptedException {
        reads = arguments[5].equals("1");
        // The pool replaces a dead connection silently, so each new one is reported.
        PGSimpleDataSource source = new PGSimpleDataSource() {
            @Override
            public Connection getConnection() throws SQLException {
                Connection connection = super.getConnection();
                System.out.println("connect");
                return connection;
            }
        };
        source.setUrl("jdbc:postgresql://127.0.0.1:" + arguments[1] + "/postgres");
        source.setUser("app");
        source.setPassword(System.getenv("PGPASSWORD"));
        Thread[] threads = new Thread[Integer.parseInt(arguments[2])];
        try (HikariDataSource pool = new HikariDataSource()) {
            pool.setDataSource(source);
            pool.setMaximumPoolSize(threads.length);
            pool.setMaxLifetime(0);
            pool.setConnectionInitSql("SET app.client = '" + arguments[0] + "'");
            for (int i = 0; i < threads.length; ++i) {
                threads[i] = new Thread(() -> run(pool, Integer.parseInt(arguments[3]), new File(arguments[4])));
                threads[i].start();
            }
            for (Thread thread : threads) thread.join();
        }
    }

    static void run(HikariDataSource pool, int pauseMs, File stopFile) {
        while (!stopFile.exists()) {
            long id = ids.incrementAndGet();
            try (Connection connection = pool.getConnection()) {
                if (reads && lastAcknowledged > 0) read(connection);
                write(connection, id);
                lastAcknowledged = id;
                System.out.println("ok " + id);
            } catch (SQLException error) {
                String state = error.getSQLState() == null ? "none" : error.getSQLState();
                System.out.println("error " + id + " " + state + " " + error.toString().replace('\n', ' '));
            }
            LockSupport.parkNanos((long) (Math.random() * 2e6 * pauseMs));
        }
    }

    static void read(Connection connection) throws SQLException {
        try (PreparedStatement select = connection.prepareStatement("SELECT 1 / count(*) FROM own_rows WHERE id = ?")) {
            select.setLong(1, lastAcknowledged);
            select.executeQuery();
        }
    }

    // The pool rolls back a failed transaction, and restores autocommit.
    static void write(Connection connection, long id) throws SQLException {
        if (id % 2 == 1) {
            insert(connection, id, 0);
            return;
        }
        connection.setAutoCommit(false);
        insert(connection, id, 1);
        LockSupport.parkNanos(2_000_000);
        insert(connection, id, 2);
        connection.commit();
    }

    static void insert(Connection connection, long id, int part) throws SQLException {
        try (PreparedStatement insert = connection.prepareStatement("INSERT INTO written (id, part) VALUES (?, ?)")) {
            insert.setLong(1, id);
            insert.setInt(2, part);
            insert.executeUpdate();
        }
    }
}
