# SPDX-License-Identifier: PostgreSQL
#
# Active Record with the job queue Delayed Job. Each job locks its order's row while it works outside the database.
require "active_record"
require "delayed_job_active_record"
require "erb"

$stdout.sync = true
ActiveRecord::Base.establish_connection(url: ENV.fetch("DATABASE_URL"), pool: 10)
Delayed::Worker.sleep_delay = 0.5

class Order < ActiveRecord::Base; end

Shipment = Struct.new(:number) do
  def perform
    order = Order.find(number)
    order.with_lock do
      $stdout.write "holding #{number}\n" if File.exist?("hold")
      loop { sleep 0.1; break unless File.exist?("hold") }
      order.update!(shipments: order.shipments + 1)
    end
    $stdout.write "done #{number}\n"
  end
end

def install
  template = Gem.find_files("generators/delayed_job/templates/migration.rb").first
  eval ERB.new(File.read(template)).result_with_hash(migration_version: "[6.1]"), TOPLEVEL_BINDING
  CreateDelayedJobs.migrate(:up)
  ActiveRecord::Base.connection.create_table(:orders, id: :bigint) { |t| t.integer :shipments, default: 0 }
end

def work
  Thread.abort_on_exception = true
  Array.new(4) { |n| Thread.new { Delayed::Worker.new(quiet: true).tap { |w| w.name = "#{Process.pid}.#{n}" }.start } }
       .each(&:join)
end

# As in a web request, each use checks the connection out anew.
def submit(number)
  ActiveRecord::Base.connection_pool.with_connection do
    Order.transaction { Delayed::Job.enqueue(Shipment.new(Order.create!(id: number).id)) }
  end
  puts "accepted #{number}"
rescue StandardError => e
  puts "failed #{e.message.split.join(' ')}"
end

case ARGV.first
when "install" then install
when "worker" then work
when "user" then $stdin.each_line { |line| submit(line.to_i) }
end
