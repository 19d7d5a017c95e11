// SPDX-License-Identifier: PostgreSQL
//
// An application on pgjdbc and HikariCP. MigratingClients.pm describes the arguments and the output.

import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.Scanner;

public class Shop {
    static final HikariDataSource pool = new HikariDataSource();

    public static void main(String[] arguments) {
        pool.setJdbcUrl("jdbc:postgresql://127.0.0.1:" + arguments[1] + "/postgres");
        pool.setUsername("app");
        pool.setPassword(System.getenv("PGPASSWORD"));
        pool.setSchema(arguments[0]);
        for (Scanner input = new Scanner(System.in); input.hasNextInt();) {
            int id = input.nextInt();
            print(true, "INSERT INTO item (id, amount, email, name) VALUES (?, ?, ?, ?)", id, 42L, "a@b", "Ann");
            print(true, "SELECT * FROM item WHERE id = ?", id);
            print(false, "UPDATE item SET amount = amount + ? WHERE id = ? RETURNING amount::text", 1, id);
        }
        pool.close();
    }

    static void print(boolean autoCommit, String text, Object... values) {
        try (Connection connection = pool.getConnection();
                PreparedStatement statement = connection.prepareStatement(text)) {
            connection.setAutoCommit(autoCommit);
            for (int i = 0; i < values.length; ++i) statement.setObject(i + 1, values[i]);
            String result = statement.execute() ? rowsOf(statement.getResultSet()) : "done";
            if (!autoCommit) connection.commit();
            System.out.println(result);
        } catch (SQLException error) {
            System.out.println("error " + error.getSQLState());
        }
    }

    static String rowsOf(ResultSet rows) throws SQLException {
        StringBuilder text = new StringBuilder();
        while (rows.next())
            for (int i = 1; i <= rows.getMetaData().getColumnCount(); ++i)
                text.append(rows.getMetaData().getColumnLabel(i)).append('=').append(rows.getObject(i)).append(' ');
        return text.toString();
    }
}
