// The time range of a page. It is a part of the address, so that a colleague sees the same night.
import { Fragment, useState } from 'react';
import { useSearchParams } from 'wouter';

/**
 * As operations take it: `since` is a duration before now, such as `24h`, or a time. Without `until`, the range ends
 * now.
 */
export interface TimeRange {
  since?: string;
  until?: string;
}

const presets: Readonly<Record<string, string>> = {
  '1h': 'Last hour',
  '6h': 'Last 6 hours',
  '24h': 'Last 24 hours',
  '7d': 'Last 7 days',
  '30d': 'Last 30 days',
};

/**
 * Returns the range in the address, and a function that changes it. `fallback`: the `since` of an address without a
 * range.
 */
export function useTimeRange(fallback?: string): [TimeRange, (range: TimeRange) => void] {
  const [search, setSearch] = useSearchParams();
  const since = search.get('since') || fallback;
  const until = search.get('until');
  const others = [...search].filter(([name]) => name !== 'since' && name !== 'until');
  return [
    { ...(since && { since }), ...(until && { until }) },
    (range) => setSearch([...others, ...Object.entries(range)]),
  ];
}

/** Converts a time to the value of a `datetime-local` input; empty for anything else. */
export function localValue(time = '', hasSeconds = false): string {
  const date = new Date(time.includes('T') ? time : Number.NaN);
  return Number.isNaN(date.getTime())
    ? ''
    : new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, hasSeconds ? 19 : 16);
}

/**
 * Changes the range in the address. Without a `fallback` it also offers no range at all, under the name `unlimited`.
 */
export function TimeRangePicker({ fallback, unlimited = 'Any time' }: { fallback?: string; unlimited?: string }) {
  const [{ since = '', until }, setRange] = useTimeRange(fallback);
  const [isChoosing, setChoosing] = useState(false);
  const isCustom = isChoosing || until !== undefined || (since !== '' && !Object.hasOwn(presets, since));
  const choose = (value: string): void => {
    setChoosing(value === 'custom');
    if (value !== 'custom') setRange(value === '' ? {} : { since: value });
  };
  return (
    <form
      className="row"
      onSubmit={(event) => {
        event.preventDefault();
        const fields = [...new FormData(event.currentTarget)].filter(([, value]) => value !== '') as [string, string][];
        setRange(Object.fromEntries(fields.map(([name, value]) => [name, new Date(value).toISOString()])));
        setChoosing(false);
      }}
    >
      <select
        aria-label="Time range"
        value={isCustom ? 'custom' : since}
        onChange={({ target }) => choose(target.value)}
      >
        {fallback === undefined && <option value="">{unlimited}</option>}
        {Object.entries(presets).map(([value, label]) => (
          <option key={value} value={value}>
            {label}
          </option>
        ))}
        <option value="custom">Custom</option>
      </select>
      {isCustom && (
        <Fragment key={`${since} ${until}`}>
          <input type="datetime-local" name="since" aria-label="From" required defaultValue={localValue(since)} />
          <input type="datetime-local" name="until" aria-label="Until" defaultValue={localValue(until)} />
          <button type="submit">Show</button>
        </Fragment>
      )}
    </form>
  );
}
