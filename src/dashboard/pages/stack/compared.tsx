// What has changed in the files, variables, domains and databases between two deployments.
import { useOperation } from '#dashboard/api/queries.ts';
import { Loaded } from '#dashboard/ui/layout.tsx';
import { printable } from '#dashboard/ui/text.tsx';

const tones: Partial<Record<string, string>> = { '+': 'good', '-': 'bad', '@': 'idle' };

/** Shows the changes between two deployments. `from` is by default the one before `to`. */
export function Compared(input: { stack: string; from?: number; to: number }) {
  // Deployments do not change, and each read is audited.
  const compared = useOperation('compareDeployments', input, { watch: [], everyMs: Infinity });
  return (
    <Loaded query={compared}>
      {({ changes }) => (
        <pre className="output" role="group" aria-label={`Changes of deployment ${input.to}`} tabIndex={0}>
          {changes.length === 0 && 'The files, environment variables, domains and databases are the same.'}
          {changes
            .flatMap(({ action, name, patch = `${name} ${action}\n` }) => printable(patch).split(/(?<=\n)/))
            .map((line, at) => (
              <span key={at} className={tones[line.charAt(0)]}>
                {line}
              </span>
            ))}
        </pre>
      )}
    </Loaded>
  );
}
