// The log of the build of a commit.
import { useQuery } from '@tanstack/react-query';
import { useEffect, useRef, useState } from 'react';
import { call, statusOf } from '#dashboard/api/client.ts';
import { Failure, Loading } from '#dashboard/ui/layout.tsx';
import { Output } from '#dashboard/ui/text.tsx';

const maxLines = 5000;

interface Props {
  stack: string;
  commit: string;
  /** The build has begun, or is about to. Until then, its builder has only the log of an earlier attempt. */
  isRunning?: boolean;
  /** Selects the build that has failed, even if the commit was built again. */
  isFailed?: boolean;
}

/** Shows and follows the log of a commit's build. */
export function BuildLog({ stack, commit, isRunning = false, isFailed = false }: Props) {
  const [lines, setLines] = useState<string[]>([]);
  const frame = useRef<HTMLDivElement>(null);
  const { error, isSuccess } = useQuery({
    queryKey: ['buildLog', stack, commit, isRunning, isFailed],
    async queryFn({ signal }) {
      const all: string[] = [];
      const onProgress = ({ text }: { text: string }): void => {
        all.push(text);
        setLines(all.slice(-maxLines));
      };
      const input = { stack, commit, follow: true, running: isRunning, failed: isFailed };
      await call('buildLog', input, { signal, onProgress });
      return true;
    },
    retry: (_count, thrown) => isRunning && statusOf(thrown) === 404,
    retryDelay: 1000,
    staleTime: 'static',
    refetchInterval: false,
    gcTime: 0,
  });
  useEffect(() => {
    const output = frame.current?.firstElementChild;
    if (output) output.scrollTop = output.scrollHeight;
  }, [lines]);
  return (
    <div ref={frame} className="column">
      {lines.length > 0 || isSuccess ? <Output label="Build log" text={lines.join('\n')} /> : !error && <Loading />}
      {lines.length === maxLines && <small className="muted">These are its last {maxLines} lines.</small>}
      {error && <Failure error={error} />}
    </div>
  );
}
