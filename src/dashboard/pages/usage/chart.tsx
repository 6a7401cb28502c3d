// One chart of the history: one or two lines with gaps where nothing was measured, and marks for events.
import { useEffect, useEffectEvent, useRef, useState, useSyncExternalStore } from 'react';
import { createPortal } from 'react-dom';
import Plot from 'uplot';
import 'uplot/dist/uPlot.min.css';
import type { ResultOf } from '#dashboard/api/types.ts';
import type { Tone } from '#dashboard/ui/text.tsx';
import { unknown } from '#dashboard/ui/usage.tsx';

type History = ResultOf<'usageHistory'>;
type Figure = Exclude<keyof History['points'][number], 'at'>;

export interface ChartKind {
  label: string;
  /** The second line is dashed. */
  lines: readonly Figure[];
  /** Of the lines, if there are two. */
  names?: readonly string[];
  format: (amount: number) => string;
  /** The least height of the axis, so that noise stays flat. From 1024 on, it is in bytes. */
  least: number;
  /** It shows bars, and their total. */
  isCount?: boolean;
  /** It is low, and its figure is the total until the user points at a time. */
  isSmall?: boolean;
}

export interface Mark {
  atMs: number;
  /** Chooses its shape. */
  mark: string;
  tone: Tone;
  text: string;
}

const dark = matchMedia('(prefers-color-scheme: dark)');

function onScheme(notify: () => void): () => void {
  dark.addEventListener('change', notify);
  return () => dark.removeEventListener('change', notify);
}

const day = { month: 'short', day: 'numeric' } as const;
const clock = { hour: '2-digit', minute: '2-digit', hourCycle: 'h23' } as const;
export const timeOf = (ms: number): string => new Date(ms).toLocaleString([], { ...day, ...clock });
const tickOf = (ms: number): string =>
  new Date(ms).toLocaleString([], new Date(ms).setHours(0, 0, 0, 0) === ms ? day : clock);

/** Returns the indexes of the points that have no neighbour, and which no line shows. */
function lonePoints({ data }: Plot, line: number): number[] {
  const has = (at: number): boolean => typeof data[line]?.[at] === 'number';
  return Array.from(data[0], (_, at) => at).filter((at) => has(at) && !has(at - 1) && !has(at + 1));
}

/** Returns the options of a chart. It takes the colours from the element, as a canvas knows no CSS variables. */
function optionsFor(
  element: HTMLElement,
  { format, isCount, isSmall, least, lines }: ChartKind,
  range: [number, number],
): Plot.Options {
  const { color: ink, outlineColor: muted, borderColor: line, fontFamily, fontSize } = getComputedStyle(element);
  const axis = { stroke: muted, font: `${fontSize} ${fontFamily}`, ticks: { show: false } };
  // The possible distances of ticks: powers of two for bytes, and otherwise 0.1, 0.2, 0.5, 1, 2, 5 and so on.
  const steps = Array.from({ length: 54 }, (_, at) =>
    least >= 1024 ? 2 ** at : ([1, 2, 5][at % 3] ?? 1) * 10 ** (Math.floor(at / 3) - 1),
  );
  const lineSeries = (at: number): Plot.Series => ({
    width: 1.5,
    ...(at === 0
      ? { stroke: ink, fill: `color-mix(in srgb, ${ink} 7%, transparent)` }
      : { stroke: muted, dash: [4, 3] }),
    points: { size: 4, fill: ink, show: false, filter: lonePoints },
  });
  const bars = {
    width: 0,
    fill: ink,
    paths: Plot.paths.bars?.({ align: 1, size: [0.9, isSmall ? 12 : Infinity, 2] }),
    points: { show: false },
  };
  return {
    width: element.clientWidth,
    height: element.clientHeight,
    ms: 1,
    // The marks are in the padding above the data.
    padding: [isSmall ? 8 : 24, 20, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: true, y: false, setScale: false, dist: 8 } },
    scales: { x: { range }, y: { range: (_plot, _least, max) => [0, Math.max((max ?? 0) * 1.15, least)] } },
    axes: [
      { ...axis, size: 24, space: 70, grid: { show: false }, values: (_plot, times) => times.map(tickOf) },
      {
        ...axis,
        size: isSmall ? 48 : 80,
        space: isSmall ? 20 : 30,
        incrs: steps,
        grid: { stroke: line, width: 1 },
        values: (_plot, amounts) => amounts.map(format),
      },
    ],
    series: [{}, ...lines.map((_, at) => (isCount ? (bars as Plot.Series) : lineSeries(at)))],
  };
}

interface ChartProps {
  kind: ChartKind;
  history: History;
  marks: readonly Mark[];
  /** Called with the range that the user has selected with the mouse. */
  onSelect: (sinceMs: number, untilMs: number) => void;
}

/** Draws one chart of the usage history, with marks for events. Selecting a range calls `onSelect`. */
export function Chart({ kind, history: { points, step_s: stepS }, marks, onSelect }: ChartProps) {
  const { format, isCount, isSmall, label, lines, names } = kind;
  const element = useRef<HTMLDivElement>(null);
  const [area, setArea] = useState<HTMLElement>();
  const [pointed, setPointed] = useState<number>();
  const isDark = useSyncExternalStore(onScheme, () => dark.matches);
  const times = points.map(({ at }) => Date.parse(at));
  const firstMs = times[0] ?? 0;
  const lastMs = (times.at(-1) ?? 0) + stepS * 1000;
  const select = useEffectEvent((plot: Plot) => {
    const { left, width } = plot.select;
    if (width > 0) onSelect(plot.posToVal(left, 'x'), plot.posToVal(left + width, 'x'));
  });
  useEffect(() => {
    const parent = element.current;
    if (!parent) return undefined;
    const hooks = { setCursor: [({ cursor }: Plot) => setPointed(cursor.idx ?? undefined)], setSelect: [select] };
    const data: Plot.AlignedData = [times, ...lines.map((field) => points.map((point) => point[field] ?? null))];
    const plot = new Plot({ ...optionsFor(parent, kind, [firstMs, lastMs]), hooks }, data, parent);
    const observer = new ResizeObserver(() => plot.setSize({ width: parent.clientWidth, height: parent.clientHeight }));
    observer.observe(parent);
    setArea(plot.over);
    return () => {
      observer.disconnect();
      plot.destroy();
    };
  }, [points, kind, isDark]);
  const known = points.flatMap((point) => lines.flatMap((field) => point[field] ?? []));
  const total = format(known.reduce((sum, value) => sum + value, 0));
  const summary = isCount ? `Total ${total}` : `Peak ${format(Math.max(...known))}`;
  const showsTotal = isSmall && pointed === undefined;
  const shown =
    pointed === undefined
      ? points.findLast((point) => lines.some((field) => point[field] !== undefined))
      : points[pointed];
  return (
    <figure className="card padded column">
      {showsTotal ? (
        <figcaption className="field">
          <small className="muted">{label}</small>
          <strong className="figure">{total}</strong>
        </figcaption>
      ) : (
        <figcaption className="field">
          <small className="muted">
            {label} {shown && `at ${timeOf(Date.parse(shown.at))}`}
          </small>
          <p className="row">
            {lines.map((field, at) => (
              <span key={field} className={at > 0 ? 'muted' : undefined}>
                <strong className="figure">{shown?.[field] === undefined ? unknown : format(shown[field])}</strong>{' '}
                <small>{names?.[at]}</small>
              </span>
            ))}
            <span className="grow" />
            <small className="muted">{summary}</small>
          </p>
        </figcaption>
      )}
      <div ref={element} className={isSmall ? 'chart small' : 'chart'} role="img" aria-label={`${label}. ${summary}`} />
      {area &&
        createPortal(
          marks.map(({ atMs, mark, text, tone }, at) => (
            <i
              key={at}
              className={tone}
              data-mark={mark}
              title={text}
              style={{ left: `${Math.min(100, Math.max(0, (100 * (atMs - firstMs)) / (lastMs - firstMs)))}%` }}
            />
          )),
          area,
        )}
    </figure>
  );
}
