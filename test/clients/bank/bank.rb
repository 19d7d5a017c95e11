# SPDX-License-Identifier: PostgreSQL
#
# An application on Rails' Active Record, without retries. ReplayClients.pm describes the arguments and the output.
require 'active_record'

# Each session has its own classes, because it has its own port.
class Session
  def initialize(description)
    @number, @kind, port = description.split(':')
    base = Object.const_set("Record#{@number}", Class.new(ActiveRecord::Base) { self.abstract_class = true })
    base.establish_connection(adapter: 'postgresql', host: '127.0.0.1', port: port, username: 'app',
                              database: 'postgres')
    @accounts, @entries, @orders, @lines = %w[accounts entries orders lines].map do |table|
      base.const_set(table.capitalize, Class.new(base)).tap { |model| model.table_name = table }
    end
  end

  def pause = sleep(rand * 0.25)
  def account_id = @kind == 'own' ? @number.to_i : rand(10)

  def deposit(ref)
    @accounts.find(account_id)
    account = @accounts.lock.find(account_id)
    pause
    account.update!(balance: account.balance + 1)
    @entries.create!(ref: ref, account: account.id).account
  end

  def order(ref)
    key = @orders.create!(ref: ref).id
    pause
    "#{key}/#{@lines.create!(order_id: key).id}"
  end

  def transact(count)
    ref = "#{@number}-#{count}"
    print "ok #{ref} #{@accounts.transaction { (@kind == 'keys' ? order(ref) : deposit(ref)).tap { pause } }}\n"
  rescue ActiveRecord::ActiveRecordError => e
    print "error #{ref} #{e.cause.try(:result)&.error_field(PG::PG_DIAG_SQLSTATE) || 'none'} #{e.message.inspect}\n"
  ensure
    pause
  end
end

$stdout.sync = true
stop_file, *sessions = ARGV
threads = sessions.map { |each| Session.new(each) }.map do |session|
  Thread.new { (0..).each { |count| File.exist?(stop_file) ? break : session.transact(count) } }
end
threads.each(&:join)
