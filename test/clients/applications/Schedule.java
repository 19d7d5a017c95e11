// SPDX-License-Identifier: PostgreSQL
//
// The scheduler Quartz with its clustered JDBC job store, which serializes its work with FOR UPDATE.
import java.io.File;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.DriverManager;
import java.util.Properties;
import java.util.Scanner;
import org.quartz.Job;
import org.quartz.JobBuilder;
import org.quartz.JobExecutionContext;
import org.quartz.Scheduler;
import org.quartz.SchedulerException;
import org.quartz.TriggerBuilder;
import org.quartz.impl.StdSchedulerFactory;

public class Schedule implements Job {
    static final String USER = System.getenv("PGUSER");
    static final String URL = "jdbc:postgresql://127.0.0.1:" + System.getenv("PGPORT") + "/" + USER;

    @Override
    public void execute(JobExecutionContext context) {
        String number = context.getJobDetail().getKey().getName();
        File hold = new File("hold");
        try {
            if (hold.exists())
                System.out.println("holding " + number);
            do
                Thread.sleep(100);
            while (hold.exists());
            System.out.println("done " + number);
        } catch (InterruptedException interruption) {
            Thread.currentThread().interrupt();
        }
    }

    static void install() throws Exception {
        try (Connection connection = DriverManager.getConnection(URL, USER, "");
             var script = Job.class.getResourceAsStream("impl/jdbcjobstore/tables_postgres.sql")) {
            connection.createStatement().execute(new String(script.readAllBytes(), StandardCharsets.UTF_8));
        }
    }

    static Scheduler scheduler() throws SchedulerException {
        String[] pairs = {
            "scheduler.instanceId", "node" + ProcessHandle.current().pid(), "scheduler.idleWaitTime", "1000",
            "threadPool.threadCount", "5", "jobStore.class", "org.quartz.impl.jdbcjobstore.JobStoreTX",
            "jobStore.driverDelegateClass", "org.quartz.impl.jdbcjobstore.PostgreSQLDelegate",
            "jobStore.isClustered", "true", "jobStore.dataSource", "jobs", "dataSource.jobs.URL", URL,
            "dataSource.jobs.driver", "org.postgresql.Driver", "dataSource.jobs.user", USER,
            "dataSource.jobs.provider", "hikaricp",
        };
        Properties properties = new Properties();
        for (int i = 0; i < pairs.length; i += 2)
            properties.setProperty("org.quartz." + pairs[i], pairs[i + 1]);
        return new StdSchedulerFactory(properties).getScheduler();
    }

    static void submit(Scheduler scheduler) {
        for (Scanner input = new Scanner(System.in); input.hasNextLine();) {
            String number = input.nextLine();
            try {
                scheduler.scheduleJob(JobBuilder.newJob(Schedule.class).withIdentity(number).requestRecovery().build(),
                                      TriggerBuilder.newTrigger().startNow().build());
                System.out.println("accepted " + number);
            } catch (SchedulerException error) {
                System.out.println("failed " + error.getMessage().replace('\n', ' '));
            }
        }
    }

    public static void main(String[] arguments) throws Exception {
        switch (arguments[0]) {
        case "install" -> install();
        case "worker" -> scheduler().start();
        default -> submit(scheduler());
        }
    }
}
