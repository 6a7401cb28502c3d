// The types of the API. No other file of the dashboard imports from outside, except for the protocol.
import type { Kind, RecordByKind } from '#model/kinds.ts';

export type { InputOf, OperationName, ProgressOf, ResultOf } from '#ops/types.ts';
export type { Kind };

/** A record as `listRecords` returns it. The `kind` of a service is `Service` or `Job` there. */
export type RecordOf<K extends Kind> = (K extends 'service'
  ? Omit<RecordByKind[K], 'kind'> & { kind: 'Service' | 'Job' }
  : RecordByKind[K]) & { mod_revision: number };
