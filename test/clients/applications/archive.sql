-- SPDX-License-Identifier: PostgreSQL
--
-- Archives and bills the open orders, and then loads the orders from :first to :last.
BEGIN;
INSERT INTO archive SELECT * FROM orders;
INSERT INTO invoices SELECT * FROM orders;
COMMIT;
TRUNCATE orders;
INSERT INTO orders SELECT generate_series(:first, :last);
