// Keeps calls from a running container on the addresses that the node's firewall does not see (ADR 51).
// Guarantees: changes only the network of that container, so nothing outlasts its run. Runs no program of its image.
import type { CloseApp } from '#agent/core/interfaces.ts';
import { PhotonError } from '#model/core/errors.ts';
import { closedNetworkScript } from '#plan/network/nftables/closed-apps.ts';
import { runTool } from '#platform/system/exec.ts';

export const closeApp: CloseApp = async (pid, isClosed) => {
  const args = ['--net', `--target=${pid}`, 'nft', '-f', '-'];
  const { error, status } = await runTool('nsenter', args, closedNetworkScript(isClosed));
  if (status !== 0) throw new PhotonError('process_failed', `nsenter failed: ${error.trim()}`);
};
