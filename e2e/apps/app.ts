// What the story needs to know about an app. Its user writes notes: unique words that the app stores and shows.
import { randomBytes } from 'node:crypto';
import type { Browser } from './browser.ts';

export interface App {
  /** Of the stack, and of the folder with compose.yaml and the other files of the user. */
  name: string;
  /** Flags without which `stack deploy` refuses the compose file. */
  deployFlags?: string[];
  /** Whether the first request after `stack deploy` must succeed, although the app has no health check. */
  isServedAfterWait?: boolean;
  /** The environment variable with the password of its database, if the app starts without one that works. */
  passwordVariable?: string;
  /** The service that has the domain, and its image after the update. */
  update: { service: string; image: string };
  /** The path of a page that shows all notes, and flags of curl. The visitor keeps requesting it. */
  page: [path: string, ...flags: string[]];
  /** The path of a WebSocket that keeps sending all notes. */
  webSocket?: string;
  /** Completes the installer of a new app, and creates `account`. */
  setUp?(browser: Browser): Promise<void>;
  /** Logs in as `account`. Rejects if the app refuses. */
  logIn(browser: Browser): Promise<Session>;
}

export interface Session {
  /** Saves a note in each place in which the app keeps data. */
  write(note: string): Promise<void>;
  /** Returns the content of the file that `write` has uploaded, which is the note. */
  readUpload?(note: string): Promise<string>;
  /** Returns a version that the running app reports, and that the update changes. */
  version(): Promise<string>;
}

export const account = { user: 'anna', password: 'correct-horse-battery', email: 'anna@example.org' };

/** Returns a new note. `label` is a word in lower case that says when it was written. */
export const createNote = (label: string): string => `note-${label}-${randomBytes(4).toString('hex')}`;

/** Returns the notes in a text, sorted, each once. */
export const notesIn = (text: string): string[] => [...new Set(text.match(/note-[a-z]+-[0-9a-f]{8}/g))].sort();
