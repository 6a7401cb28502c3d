// Copies, restores and checks databases of SQLite with the node's `sqlite3`, because few images have it.
// `copy` runs under `bash -e`, and reads the paths that the databases have in a snapshot. The others run under `sh -e`,
// and get one such path.
// Guarantees: a copy is the state between two transactions, or does not exist. All copies are from one moment, unless
// `copy` reports otherwise. Making them changes no data of the app.
import { embed } from '#model/core/embed.ts';
import { withVariables } from '#model/core/shell-word.ts';

/** In a snapshot: the directory that has each copy below the path of its original. */
export const sqlitePath = '/sqlite';

const copy = embed(import.meta, './sqlite/copy.sh');
const restore = embed(import.meta, './sqlite/restore.sh');
const check = embed(import.meta, './sqlite/check.sh');

export const sqlite = {
  copy: withVariables(copy, { copies: sqlitePath }),
  restore: withVariables(restore, { copies: sqlitePath }),
  check,
};

const uncheckable = [
  /sqlite3: (command )?not found/,
  /(no such|unknown) (collation|function|module|tokenizer)/,
  /malformed database schema .{0,1000}(syntax error|unrecognized token|wrong number of arguments)/,
  /^it has a computed index$|^its journal is no regular file$|unable to open database/,
];

/**
 * Checks whether an error of `check` leaves open if there is damage: the node's SQLite may be missing, or lack a
 * feature of the app's.
 */
export const isUncheckable = (error: string): boolean => uncheckable.some((pattern) => pattern.test(error));
