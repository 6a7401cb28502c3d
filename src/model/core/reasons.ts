// Reasons that are about any record.
import { listed } from './phrases.ts';
import { fact, row } from './reason-row.ts';

export const recordReasons = {
  /** Also of a failure, which has the problem alone. */
  invalid_record: row(
    { key: 'text?', path: 'text?', problem: 'text?' },
    ({ key = 'the record', path, problem = 'is invalid' }) =>
      `${key}: ${path === undefined ? '' : `${path} `}${problem}; nothing that it describes changes until it is fixed`,
    ({ edit }) => `fix the record: ${edit}; until then nothing that it describes is changed`,
  ),
  record_skipped: row(
    { key: 'text' },
    ({ key }) => `${key}: the record is invalid and was skipped`,
    ({ edit }) => `fix the record: ${edit}`,
  ),
  changed_by: fact(
    { verb: 'text', user: 'text', fields: 'texts?' },
    ({ fields = [], user, verb }) => `${verb} by ${user}${fields.length > 0 ? `: ${listed(fields)}` : ''}`,
  ),
  history_gap: fact({}, () => 'this controller could not record events and problems in this time; another one may have them'),
  mended: fact({ key: 'text' }, ({ key }) => `${key} is valid again, or deleted`),
  unknown_field: row(
    { path: 'text', nearest: 'text?' },
    ({ path, nearest }) =>
      `${path} is not a field of this record and has no effect${nearest === undefined ? '' : `; did you mean ${nearest}?`}`,
    ({ edit }) => `remove the field, or correct its name: ${edit}`,
    'notice',
  ),
  unknown_key: row(
    {},
    () => 'no record has this key: all programs ignore it',
    'delete the key with etcdctl, unless another program uses it',
    'notice',
  ),
} as const;
