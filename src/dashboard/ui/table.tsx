// A table that stays fast with thousands of rows: it searches all of them, and draws only the first.
import type { UseQueryResult } from '@tanstack/react-query';
import { type ReactNode, useState } from 'react';
import { Empty, Loaded } from './layout.tsx';
import { QuietButton } from './text.tsx';

export interface Column<Row> {
  title: string;
  cell: (row: Row) => ReactNode;
  /** `number`: aligned to the right. `actions`: also without a visible title. `detail`: left out on a phone. */
  kind?: 'number' | 'actions' | 'detail';
}

interface TableProps<Row> {
  /** What the rows are, in the plural: `services`. */
  label: string;
  rows: readonly Row[];
  columns: readonly Column<Row>[];
  keyOf: (row: Row) => string;
  /** The text that a search finds. A long table with it has a search field. */
  textOf?: (row: Row) => string;
  empty?: ReactNode;
  /** The number of rows that are drawn at first. */
  first?: number;
}

const searchFrom = 10;
const step = 100;

interface LoadedTableProps<Row> extends Omit<TableProps<Row>, 'rows'> {
  query: UseQueryResult<readonly Row[]>;
  isShown?: (row: Row) => boolean;
}

/** Shows a table of the rows that a query returns, with the states of `Loaded`. */
export function LoadedTable<Row>({ query, isShown, ...table }: LoadedTableProps<Row>) {
  return <Loaded query={query}>{(rows) => <Table rows={isShown ? rows.filter(isShown) : rows} {...table} />}</Loaded>;
}

/** Shows rows as a table: the `first` ones with a button for more, and a search field if there are many. */
export function Table<Row>({ label, rows, columns, keyOf, textOf, empty, first = 50 }: TableProps<Row>) {
  const [search, setSearch] = useState('');
  const [limit, setLimit] = useState(first);
  if (rows.length === 0) return empty ?? <Empty title={`No ${label}`} />;
  const words = search.toLowerCase().split(' ');
  const found =
    textOf && search ? rows.filter((row) => words.every((word) => textOf(row).toLowerCase().includes(word))) : rows;
  return (
    <div className="card table">
      {textOf && (rows.length > searchFrom || search !== '') && (
        <input
          type="search"
          aria-label={`Search ${label}`}
          placeholder={`Search ${rows.length.toLocaleString('en')} ${label}`}
          value={search}
          onChange={({ target }) => setSearch(target.value)}
        />
      )}
      <div className="scroll" role="group" aria-label={`Table of ${label}`} tabIndex={0}>
        <table aria-label={label}>
          <thead>
            <tr>
              {columns.map(({ kind, title }) => (
                <th key={title} scope="col" className={kind}>
                  {kind === 'actions' ? <span className="unseen">{title}</span> : title}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {found.slice(0, limit).map((row) => (
              <tr key={keyOf(row)}>
                {columns.map(({ cell, kind, title }) => (
                  <td key={title} className={kind}>
                    {cell(row)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {found.length === 0 && <p className="table-foot muted">No {label} match the search.</p>}
      {found.length > limit && (
        <p className="table-foot muted">
          {limit} of {found.length.toLocaleString('en')}
          <QuietButton onClick={() => setLimit(limit + step)}>Show more</QuietButton>
        </p>
      )}
    </div>
  );
}
