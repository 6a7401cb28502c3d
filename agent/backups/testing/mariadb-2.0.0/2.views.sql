SET sql_mode = ''; SET NAMES binary; SET @definition = 'CREATE OR REPLACE ALGORITHM=UNDEFINED DEFINER=`app`@`%` SQL SECURITY INVOKER VIEW `v` AS select round(1.5,`f`()) AS `n`';
SET sql_mode = '', time_zone = 'SYSTEM', character_set_client = utf8mb3, collation_connection = utf8mb3_general_ci;
EXECUTE IMMEDIATE @definition;
