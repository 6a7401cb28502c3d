/**
 * The shell scripts for one kind of database server. They run in its image, under `sh -e`. Each has the variables
 * `dump` (the directory of the dump) and `port` (from the server's options, or empty), and the function `value NAME`,
 * which also reads `NAME_FILE`.
 */
export interface Scripts {
  /** The default, and the options of the server that change it. */
  port: [number, RegExp];
  /** One of these programs must be in the image. */
  programs: string[];
  /** Sets up the clients. */
  login: string;
  /** If it saves less than all, it calls `loaded` and `failed MESSAGE`, and prints each database that it lacks. */
  dump: string;
  /** Runs before a server starts on empty volumes. */
  prepare?: string;
  /** Default: the app's command. */
  server?: string;
  /** Succeeds once the final server responds: entrypoints first start one without TCP. */
  ready: string;
  /**
   * If the server has several databases, it calls `loaded` or `failed MESSAGE [OUTCOME]` for each. The outcome is
   * `untrusted NAME` if more rights may help, and else `missing NAME` if the database is unusable. `trusts NAME` and
   * `is_scratch` are its `LoadRights`.
   */
  load: string;
}
