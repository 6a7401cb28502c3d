// CPU and memory of a service's instances together, in the last hour.
import { useEffect, useRef, useState, useSyncExternalStore } from 'react';
import Plot from 'uplot';
import 'uplot/dist/uPlot.min.css';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Loaded, Section } from '#dashboard/ui/layout.tsx';
import { Sentence } from '#dashboard/ui/text.tsx';
import { Amount, units } from '#dashboard/ui/usage.tsx';
import type { OfService } from './service.ts';

type Points = ResultOf<'usageHistory'>['points'];

export function Usage({ service: { name } }: OfService) {
  const history = useOperation('usageHistory', { service: name }, { watch: [], everyMs: 15_000 });
  return (
    <Section title="Usage" note="All instances, last hour">
      <Loaded query={history}>
        {({ points, unanswered }) => (
          <>
            <div className="columns">
              <Chart label="CPU" of="cpu_millicores" points={points} />
              <Chart label="Memory" of="memory_bytes" points={points} />
            </div>
            {unanswered[0] && (
              <small className="muted">
                <Sentence text={`This lacks ${unanswered.map(({ node_id: id }) => id).join(', ')}. ${unanswered[0].message}`} />
              </small>
            )}
          </>
        )}
      </Loaded>
    </Section>
  );
}

const dark = matchMedia('(prefers-color-scheme: dark)');

function onScheme(notify: () => void): () => void {
  dark.addEventListener('change', notify);
  return () => dark.removeEventListener('change', notify);
}

const clockOf = (ms: number): string => new Date(ms).toLocaleTimeString([], { hour: '2-digit', minute: '2-digit', hourCycle: 'h23' });
const height = 140;

/** No line shows these. */
function lonePoints({ data: [, values = []] }: Plot): number[] {
  const has = (at: number): boolean => typeof values[at] === 'number';
  return Array.from(values, (_, at) => at).filter((at) => has(at) && !has(at - 1) && !has(at + 1));
}

/** A canvas knows no variables, so the style sheet gives the colours to the element. */
function optionsFor(element: HTMLElement, of: keyof typeof units, onCursor: (index: number | undefined) => void): Plot.Options {
  const { color: ink, outlineColor: muted, borderColor: line, fontFamily, fontSize } = getComputedStyle(element);
  const axis = { stroke: muted, font: `${fontSize} ${fontFamily}`, ticks: { show: false } };
  const steps = Array.from({ length: 45 }, (_, at) =>
    of === 'memory_bytes' ? 2 ** at : ([1, 2, 5][at % 3] ?? 1) * 10 ** Math.floor(at / 3),
  );
  return {
    width: element.clientWidth,
    height,
    ms: 1,
    padding: [8, 4, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    scales: { y: { range: (_plot, _least, most) => [0, Math.max((most ?? 0) * 1.15, of === 'memory_bytes' ? 2 ** 20 : 10)] } },
    axes: [
      { ...axis, size: 24, space: 80, grid: { show: false }, values: (_plot, times) => times.map(clockOf) },
      { ...axis, size: 80, incrs: steps, grid: { stroke: line, width: 1 }, values: (_plot, amounts) => amounts.map(units[of]) },
    ],
    series: [
      {},
      {
        stroke: ink,
        width: 1.5,
        fill: `color-mix(in srgb, ${ink} 7%, transparent)`,
        points: { size: 4, fill: ink, show: false, filter: lonePoints },
      },
    ],
    hooks: { setCursor: [({ cursor }) => onCursor(cursor.idx ?? undefined)] },
  };
}

function Chart({ label, of, points }: { label: string; of: keyof typeof units; points: Points }) {
  const element = useRef<HTMLDivElement>(null);
  const [pointed, setPointed] = useState<number>();
  const isDark = useSyncExternalStore(onScheme, () => dark.matches);
  useEffect(() => {
    const parent = element.current;
    if (!parent) return undefined;
    const data: Plot.AlignedData = [points.map(({ at }) => Date.parse(at)), points.map((one) => one[of] ?? null)];
    const plot = new Plot(optionsFor(parent, of, setPointed), data, parent);
    const observer = new ResizeObserver(() => plot.setSize({ width: parent.clientWidth, height }));
    observer.observe(parent);
    return () => {
      observer.disconnect();
      plot.destroy();
    };
  }, [points, of, isDark]);
  const shown = points.at(pointed ?? -1);
  const known = points.flatMap((one) => one[of] ?? []);
  const peak = known.length > 0 ? `Peak ${units[of](Math.max(...known))}` : 'No measurements';
  return (
    <figure className="card padded column">
      <figcaption className="field">
        <small className="muted">
          {label} {pointed === undefined || !shown ? 'now' : `at ${clockOf(Date.parse(shown.at))}`}
        </small>
        <p className="row">
          <strong className="figure grow">
            <Amount of={of} value={shown?.[of]} />
          </strong>
          <small className="muted">{peak}</small>
        </p>
      </figcaption>
      <div ref={element} className="chart" role="img" aria-label={`${label} of the last hour. ${peak}`} />
    </figure>
  );
}
