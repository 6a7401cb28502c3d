// Keeps calls from a running container on the paths that the node's firewall does not see (ADR 51).
// Guarantees: changes only the namespaces of that container, so nothing outlasts its run. Runs no program of its image.
import type { CloseApp } from '#agent/core/interfaces.ts';
import { PhotonError } from '#model/core/errors.ts';
import { closedNetworkScript } from '#plan/network/nftables/closed-apps.ts';
import { runTool } from '#platform/system/exec.ts';
import { hasOnlyOldSockets } from './find-databases.ts';

async function must(tool: string, args: readonly string[], input?: string): Promise<void> {
  const { error, status } = await runTool(tool, args, input);
  if (status !== 0) throw new PhotonError('process_failed', `${tool} failed: ${error.trim()}`);
}

export const closeApp: CloseApp = {
  network: (pid, isClosed) =>
    must('nsenter', ['--net', `--target=${pid}`, 'nft', '-f', '-'], closedNetworkScript(isClosed)),

  async directory(pid, path) {
    // The entrypoint would fail halfway without the socket of the server that it has started, or a dump that it loads.
    if (!(await hasOnlyOldSockets(pid, path))) return false;
    const flags = ['--internal-only', '--no-mtab', '--no-canonicalize', '--options=nosuid,nodev,mode=1777,size=64m'];
    await must('mount', [`--namespace=${pid}`, ...flags, '--types=tmpfs', 'tmpfs', path]);
    return true;
  },
};
