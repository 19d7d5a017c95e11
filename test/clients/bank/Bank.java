// SPDX-License-Identifier: PostgreSQL
//
// An application on pgjdbc, without retries. ReplayClients.pm describes the arguments and the output.

import java.io.File;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.concurrent.locks.LockSupport;

public record Bank(int number, String kind, Connection connection, File stopFile) implements Runnable {
    public static void main(String[] arguments) throws SQLException {
        for (int i = 1; i < arguments.length; ++i) {
            String[] session = arguments[i].split(":");
            Connection connection = DriverManager.getConnection(
                "jdbc:postgresql://127.0.0.1:" + session[2] + "/postgres", "app", System.getenv("PGPASSWORD"));
            connection.setAutoCommit(false);
            new Thread(new Bank(Integer.parseInt(session[0]), session[1], connection, new File(arguments[0]))).start();
        }
    }

    @Override
    public void run() {
        try {
            for (int count = 0; !stopFile.exists(); ++count) transact(number + "-" + count);
        } catch (SQLException error) {
            throw new IllegalStateException(error);
        }
    }

    void transact(String ref) throws SQLException {
        try {
            Object result = kind.equals("keys") ? order(ref) : deposit(ref);
            pause();
            connection.commit();
            System.out.println("ok " + ref + " " + result);
        } catch (SQLException error) {
            System.out.println("error " + ref + " " + error.getSQLState() + " " + error.toString().replace('\n', ' '));
            connection.rollback();
        }
        pause();
    }

    Object deposit(String ref) throws SQLException {
        value("SELECT balance FROM accounts WHERE id = ?", accountId());
        int id = accountId();
        int balance = (Integer) value("SELECT balance FROM accounts WHERE id = ? FOR UPDATE", id);
        pause();
        value("UPDATE accounts SET balance = ? WHERE id = ?", balance + 1, id);
        value("INSERT INTO entries VALUES (?, ?)", ref, id);
        return id;
    }

    Object order(String ref) throws SQLException {
        Object key = value("INSERT INTO orders (ref) VALUES (?)", ref);
        pause();
        return key + "/" + value("INSERT INTO lines (order_id) VALUES (?)", key);
    }

    // Returns the first column of the row that the statement has read or written.
    Object value(String sql, Object... values) throws SQLException {
        boolean reads = sql.startsWith("SELECT");
        int keys = reads ? Statement.NO_GENERATED_KEYS : Statement.RETURN_GENERATED_KEYS;
        try (PreparedStatement statement = connection.prepareStatement(sql, keys)) {
            for (int i = 0; i < values.length; ++i) statement.setObject(i + 1, values[i]);
            statement.execute();
            ResultSet rows = reads ? statement.getResultSet() : statement.getGeneratedKeys();
            rows.next();
            return rows.getObject(1);
        }
    }

    int accountId() { return kind.equals("own") ? number : (int) (Math.random() * 10); }

    static void pause() { LockSupport.parkNanos((long) (Math.random() * 250e6)); }
}
