BEGIN;
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders"
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders_json"
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders_sync"
CREATE TABLE "public"."orders_sync" (archive VARCHAR(256) NOT NULL, watermark_ms BIGINT NOT NULL, load_id VARCHAR(32) NOT NULL, rows_written BIGINT NOT NULL, rows_altered BIGINT NOT NULL, table_oid BIGINT NOT NULL);
COMMENT ON TABLE "public"."orders_sync" IS 'Roundtable integration iowner';
INSERT INTO "public"."orders_sync" VALUES ('', 0, '', 0, 0, 0);
CREATE TEMPORARY TABLE "roundtable_changes" ("pk" VARBYTE(2048), "sk" DECIMAL(38,10), "value" SUPER, "_key_hash" CHAR(64), "_altered" BOOLEAN, "_original" VARCHAR(65535), "_deleted" BOOLEAN) DISTKEY ("_key_hash");
DROP TABLE "roundtable_changes";
COMMIT;
-- end of Claim

BEGIN;
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders_sync"
SELECT archive, watermark_ms, load_id, rows_written, rows_altered, table_oid FROM "public"."orders_sync";
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders"
COMMIT;
-- end of State

BEGIN;
UPDATE "public"."orders_sync" SET watermark_ms = watermark_ms;
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders_sync"
SELECT archive, watermark_ms, load_id, rows_written, rows_altered, table_oid FROM "public"."orders_sync";
CREATE TABLE "public"."roundtable_load_ifirst" ("pk" VARBYTE(2048), "sk" DECIMAL(38,10), "value" SUPER, "_key_hash" CHAR(64), "_altered" BOOLEAN, "_original" VARCHAR(65535)) DISTKEY ("_key_hash");
CREATE TABLE "public"."roundtable_batches_ifirst" (task INTEGER NOT NULL, batch INTEGER NOT NULL, PRIMARY KEY (task, batch));
UPDATE "public"."orders_sync" SET archive = $1, watermark_ms = $2, load_id = $3, rows_written = $4, rows_altered = $5, table_oid = $6;
--   $1 = ""
--   $2 = "0"
--   $3 = "ifirst"
--   $4 = "0"
--   $5 = "0"
--   $6 = "0"
COMMIT;
-- end of BeginLoad

BEGIN;
LOCK "public"."roundtable_batches_ifirst";
SELECT 1 FROM "public"."roundtable_batches_ifirst" WHERE task = $1 AND batch = $2;
--   $1 = "0"
--   $2 = "0"
INSERT INTO "public"."roundtable_batches_ifirst" VALUES ($1, $2);
--   $1 = "0"
--   $2 = "0"
INSERT INTO "public"."roundtable_load_ifirst" ("pk", "sk", "value", "_key_hash", "_altered", "_original") VALUES (FROM_HEX('0001'), CAST($1 AS DECIMAL(38,10)), JSON_PARSE(CAST($2 AS VARCHAR(65535))), CAST($3 AS CHAR(64)), CAST($4 AS BOOLEAN), CAST($5 AS VARCHAR(65535)));
--   $1 = "1.5"
--   $2 = "{\"note'; --\":{\"S\":\"a�'b\"},\"pk\":{\"B\":\"AAE=\"},\"sk\":{\"N\":\"1.5\"}}"
--   $3 = "c775608c1d594fc3bfabc70ee8d6cdef1fb6562088631677e18549a796d4a5a4"
--   $4 = "true"
--   $5 = "{\"note'; --\":{\"S\":\"a\\u0000'b\"},\"pk\":{\"B\":\"AAE=\"},\"sk\":{\"N\":\"1.5\"}}"
COMMIT;
-- end of Stage

BEGIN;
UPDATE "public"."orders_sync" SET watermark_ms = watermark_ms;
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders_sync"
SELECT archive, watermark_ms, load_id, rows_written, rows_altered, table_oid FROM "public"."orders_sync";
DROP TABLE "public"."roundtable_batches_ifirst";
SELECT COUNT(*), SUM(CASE WHEN "_altered" THEN 1 ELSE 0 END) FROM "public"."roundtable_load_ifirst";
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders"
ALTER TABLE "public"."roundtable_load_ifirst" RENAME TO "orders";
COMMENT ON TABLE "public"."orders" IS 'Roundtable integration iowner';
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders"
UPDATE "public"."orders_sync" SET archive = $1, watermark_ms = $2, load_id = $3, rows_written = $4, rows_altered = $5, table_oid = $6;
--   $1 = "pitr-1"
--   $2 = "1000"
--   $3 = ""
--   $4 = "1"
--   $5 = "0"
--   $6 = "7"
COMMIT;
-- end of Publish

BEGIN;
UPDATE "public"."orders_sync" SET watermark_ms = watermark_ms;
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders_sync"
SELECT archive, watermark_ms, load_id, rows_written, rows_altered, table_oid FROM "public"."orders_sync";
CREATE TABLE "public"."roundtable_load_isecond" ("pk" VARBYTE(2048), "sk" DECIMAL(38,10), "value" SUPER, "_key_hash" CHAR(64), "_altered" BOOLEAN, "_original" VARCHAR(65535)) DISTKEY ("_key_hash");
CREATE TABLE "public"."roundtable_batches_isecond" (task INTEGER NOT NULL, batch INTEGER NOT NULL, PRIMARY KEY (task, batch));
UPDATE "public"."orders_sync" SET archive = $1, watermark_ms = $2, load_id = $3, rows_written = $4, rows_altered = $5, table_oid = $6;
--   $1 = "pitr-1"
--   $2 = "1000"
--   $3 = "isecond"
--   $4 = "1"
--   $5 = "0"
--   $6 = "7"
COMMIT;
-- end of BeginLoad

BEGIN;
LOCK "public"."roundtable_batches_isecond";
SELECT 1 FROM "public"."roundtable_batches_isecond" WHERE task = $1 AND batch = $2;
--   $1 = "0"
--   $2 = "0"
INSERT INTO "public"."roundtable_batches_isecond" VALUES ($1, $2);
--   $1 = "0"
--   $2 = "0"
INSERT INTO "public"."roundtable_load_isecond" ("pk", "sk", "value", "_key_hash", "_altered", "_original") VALUES (FROM_HEX('0001'), CAST($1 AS DECIMAL(38,10)), JSON_PARSE(CAST($2 AS VARCHAR(65535))), CAST($3 AS CHAR(64)), CAST($4 AS BOOLEAN), CAST($5 AS VARCHAR(65535)));
--   $1 = "1.5"
--   $2 = "{\"note'; --\":{\"S\":\"a�'b\"},\"pk\":{\"B\":\"AAE=\"},\"sk\":{\"N\":\"1.5\"}}"
--   $3 = "c775608c1d594fc3bfabc70ee8d6cdef1fb6562088631677e18549a796d4a5a4"
--   $4 = "true"
--   $5 = "{\"note'; --\":{\"S\":\"a\\u0000'b\"},\"pk\":{\"B\":\"AAE=\"},\"sk\":{\"N\":\"1.5\"}}"
COMMIT;
-- end of Stage

BEGIN;
UPDATE "public"."orders_sync" SET watermark_ms = watermark_ms;
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders_sync"
SELECT archive, watermark_ms, load_id, rows_written, rows_altered, table_oid FROM "public"."orders_sync";
DROP TABLE "public"."roundtable_batches_isecond";
SELECT COUNT(*), SUM(CASE WHEN "_altered" THEN 1 ELSE 0 END) FROM "public"."roundtable_load_isecond";
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders"
DELETE FROM "public"."orders";
INSERT INTO "public"."orders" ("pk", "sk", "value", "_key_hash", "_altered", "_original") SELECT "pk", "sk", "value", "_key_hash", "_altered", "_original" FROM "public"."roundtable_load_isecond";
DROP TABLE "public"."roundtable_load_isecond";
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders"
UPDATE "public"."orders_sync" SET archive = $1, watermark_ms = $2, load_id = $3, rows_written = $4, rows_altered = $5, table_oid = $6;
--   $1 = "pitr-1"
--   $2 = "1000"
--   $3 = ""
--   $4 = "2"
--   $5 = "0"
--   $6 = "7"
COMMIT;
-- end of Publish

BEGIN;
UPDATE "public"."orders_sync" SET watermark_ms = watermark_ms;
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders_sync"
SELECT archive, watermark_ms, load_id, rows_written, rows_altered, table_oid FROM "public"."orders_sync";
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders"
CREATE TEMPORARY TABLE "roundtable_changes" ("pk" VARBYTE(2048), "sk" DECIMAL(38,10), "value" SUPER, "_key_hash" CHAR(64), "_altered" BOOLEAN, "_original" VARCHAR(65535), "_deleted" BOOLEAN) DISTKEY ("_key_hash");
INSERT INTO "roundtable_changes" ("pk", "sk", "value", "_key_hash", "_altered", "_original", "_deleted") VALUES (FROM_HEX('02'), CAST($1 AS DECIMAL(38,10)), JSON_PARSE(CAST($2 AS VARCHAR(65535))), CAST($3 AS CHAR(64)), CAST($4 AS BOOLEAN), CAST($5 AS VARCHAR(65535)), CAST($6 AS BOOLEAN)), (FROM_HEX('0001'), CAST($7 AS DECIMAL(38,10)), JSON_PARSE(CAST($8 AS VARCHAR(65535))), CAST($9 AS CHAR(64)), CAST($10 AS BOOLEAN), CAST($11 AS VARCHAR(65535)), CAST($12 AS BOOLEAN));
--   $1 = NULL
--   $2 = "{\"pk\":{\"B\":\"Ag==\"},\"sk\":{\"N\":\"1000000000000000000000000000000000000000000000000000000000000000000000"
--   $3 = "fd74ec29b165268f51ab72fee7deff675e91169a4c46994a17bbbfe8caa55873"
--   $4 = "true"
--   $5 = NULL
--   $6 = "false"
--   $7 = "1.5"
--   $8 = "{}"
--   $9 = "c775608c1d594fc3bfabc70ee8d6cdef1fb6562088631677e18549a796d4a5a4"
--   $10 = "false"
--   $11 = NULL
--   $12 = "true"
DELETE FROM "public"."orders" USING "roundtable_changes" WHERE "public"."orders"."_key_hash" = "roundtable_changes"."_key_hash";
INSERT INTO "public"."orders" ("pk", "sk", "value", "_key_hash", "_altered", "_original") SELECT "pk", "sk", "value", "_key_hash", "_altered", "_original" FROM "roundtable_changes" WHERE NOT "_deleted";
DROP TABLE "roundtable_changes";
UPDATE "public"."orders_sync" SET archive = $1, watermark_ms = $2, load_id = $3, rows_written = $4, rows_altered = $5, table_oid = $6;
--   $1 = "pitr-1"
--   $2 = "2000"
--   $3 = ""
--   $4 = "4"
--   $5 = "1"
--   $6 = "7"
COMMIT;
-- end of Apply

BEGIN;
UPDATE "public"."orders_sync" SET watermark_ms = watermark_ms;
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders_sync"
SELECT archive, watermark_ms, load_id, rows_written, rows_altered, table_oid FROM "public"."orders_sync";
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders"
CREATE TEMPORARY TABLE "roundtable_changes" ("pk" VARBYTE(2048), "sk" DECIMAL(38,10), "value" SUPER, "_key_hash" CHAR(64), "_altered" BOOLEAN, "_original" VARCHAR(65535), "_deleted" BOOLEAN) DISTKEY ("_key_hash");
INSERT INTO "roundtable_changes" ("pk", "sk", "value", "_key_hash", "_altered", "_original", "_deleted") VALUES (FROM_HEX('02'), CAST($1 AS DECIMAL(38,10)), JSON_PARSE(FROM_HEX('7b2261223a7b2253223a...') || FROM_HEX('78787878787878787878...') || FROM_HEX('78787878787878787878...')), CAST($2 AS CHAR(64)), CAST($3 AS BOOLEAN), CAST($4 AS VARCHAR(65535)), CAST($5 AS BOOLEAN));
--   $1 = "1"
--   $2 = "ead44e6d146e97debc755b7ae10fb27e599dac907ef6edb67933862ebcf04dc1"
--   $3 = "false"
--   $4 = NULL
--   $5 = "false"
DELETE FROM "public"."orders" USING "roundtable_changes" WHERE "public"."orders"."_key_hash" = "roundtable_changes"."_key_hash";
INSERT INTO "public"."orders" ("pk", "sk", "value", "_key_hash", "_altered", "_original") SELECT "pk", "sk", "value", "_key_hash", "_altered", "_original" FROM "roundtable_changes" WHERE NOT "_deleted";
DROP TABLE "roundtable_changes";
UPDATE "public"."orders_sync" SET archive = $1, watermark_ms = $2, load_id = $3, rows_written = $4, rows_altered = $5, table_oid = $6;
--   $1 = "pitr-1"
--   $2 = "2500"
--   $3 = ""
--   $4 = "5"
--   $5 = "1"
--   $6 = "7"
COMMIT;
-- end of Apply of an item that exceeds a VARCHAR

BEGIN;
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders_sync"
COMMIT;
BEGIN;
UPDATE "public"."orders_sync" SET watermark_ms = watermark_ms;
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders_sync"
SELECT archive, watermark_ms, load_id, rows_written, rows_altered, table_oid FROM "public"."orders_sync";
DROP TABLE "public"."orders_sync";
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders_json"
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders"
SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2;
--   $1 = "public"
--   $2 = "orders"
DROP TABLE "public"."orders";
COMMIT;
-- end of Release

