# SPDX-License-Identifier: PostgreSQL
#
# An application on Rails' Active Record. MigratingClients.pm describes the arguments and the output.
require 'active_record'

schema, port = ARGV
ActiveRecord::Base.establish_connection(adapter: 'postgresql', host: '127.0.0.1', port: port, username: 'app',
                                        database: 'postgres', schema_search_path: schema)

class Item < ActiveRecord::Base
  self.table_name = 'item'
end

def report
  puts yield.inspect
rescue ActiveRecord::ActiveRecordError => e
  puts "error #{e.cause.try(:result)&.error_field(PG::PG_DIAG_SQLSTATE) || e.class}"
end

$stdout.sync = true
$stdin.each_line do |line|
  id = Integer(line)
  report { Item.create!(id: id, amount: 42, email: 'a@b', name: 'Ann').id }
  report { Item.find(id).attributes }
  report { Item.transaction { Item.lock.find(id).increment!(:amount).amount } }
end
