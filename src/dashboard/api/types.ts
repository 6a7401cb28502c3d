// The types of the API, from its OpenAPI document.
import type { Api } from './api-types.ts';

type Operations = Api['operations'];
type RecordByKind = Api['records'];

export type OperationName = keyof Operations;
export type Kind = keyof RecordByKind;

/** What becomes a `T` as JSON. */
type Sent<T> = T extends object
  ? { readonly [K in keyof T]: Sent<T[K]> | (object extends Pick<T, K> ? undefined : never) }
  : T;

export type InputOf<N extends OperationName> = Sent<Operations[N]['input']>;
export type ResultOf<N extends OperationName> = Operations[N]['result'];
/** `never` for an operation without progress. */
export type ProgressOf<N extends OperationName> = Operations[N] extends { progress: infer Progress } ? Progress : never;

/** A record as `listRecords` returns it. The `kind` of a service is `Service` or `Job` there. */
export type RecordOf<K extends Kind> = (K extends 'service'
  ? Omit<RecordByKind[K], 'kind'> & { kind: 'Service' | 'Job' }
  : RecordByKind[K]) & { mod_revision: number };
