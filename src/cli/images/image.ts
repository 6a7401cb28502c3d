// image push: sends an image of this machine's Docker to nodes, without a registry.
import type { Command } from '@commander-js/extra-typings';
import { exitCodes } from '#model/core/errors.ts';
import { collect } from '#cli/core/command.ts';
import { withLocalDocker } from './local-docker.ts';
import type { Environment } from '#cli/core/options.ts';
import { printResult, progressContext } from '#cli/output/result.ts';
import { printStackEvent } from '#cli/output/stack.ts';
import { follow } from '#ops/core/stream.ts';
import { visible } from '#platform/terminal.ts';

/** Adds `image push`, which sends an image of the local Docker to the nodes. */
export function addImageCommands(cluster: Command, env: Environment): void {
  cluster
    .command('image')
    .command('push <image>')
    .option('--node <node>', 'only to this node; may be given more than once', collect)
    .run(async (context, image, { node: nodes }) => {
      const { terminal } = progressContext(context);
      const results = await withLocalDocker(env, context.signal, ({ find }) =>
        follow(context.ops.pushImage({ image, nodes }, { findImage: find }), (event) =>
          printStackEvent(terminal, event),
        ),
      );
      printResult(context, results, () => {
        for (const { action: done, error = '', node_id: node } of results) {
          if (done === 'unchanged') terminal.out(`${node} already has the content of ${image}\n`);
          if (done === 'failed') terminal.err(`could not send ${image} to ${node}: ${visible(error)}\n`);
        }
        const arrived = results.find((result) => result.action !== 'failed');
        if (arrived && arrived.image !== image)
          terminal.out('Nodes know a pushed image only by the following id, which can differ from that of Docker.\n');
        if (arrived) terminal.out(`To run it, set run.image: ${arrived.image}\n`);
      });
      return results.some((result) => result.action === 'failed') ? exitCodes.failed : exitCodes.done;
    });
}
