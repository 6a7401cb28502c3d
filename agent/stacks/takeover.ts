// The orders that stop the containers of Docker Compose for a stack, and start them again.
// Guarantees: stops nothing unless the node's policy allows a takeover, and the images that it would push.
import type { AgentConfig } from '#agent/config/config.ts';
import type { OldContainers } from '#agent/core/driver.ts';
import type { PushedImages } from '#agent/images/pushed-images.ts';
import type { OrderHandlers } from '#agent/volumes/orders/handler.ts';
import { PhotonError } from '#model/core/errors.ts';
import { functionRefusal } from '#plan/grants/node-policy.ts';

export interface TakeoverParts {
  config: AgentConfig;
  oldContainers: OldContainers | undefined;
  pushed: Pick<PushedImages, 'adopt'> | undefined;
}

/** Returns the handlers of the orders that stop the containers of Compose for a takeover, and start them again. */
export function takeoverHandlers({ config: { policy }, oldContainers, pushed }: TakeoverParts): OrderHandlers {
  if (!oldContainers) return {};
  const check = (asked: 'push' | 'takeover'): void => {
    const refusal = functionRefusal(asked, policy);
    if (refusal !== undefined) throw new PhotonError('policy_refused', refusal);
  };
  return {
    take_over: {
      run: async ({ order: { containers = [] }, signal }) => {
        check('takeover');
        for (const image of new Set(containers.flatMap((container) => container.image ?? []))) {
          check('push');
          await pushed?.adopt(image);
        }
        await oldContainers.stop(containers, signal);
        return undefined;
      },
    },
    hand_back: {
      run: async ({ order: { containers = [] }, signal }) => {
        check('takeover');
        await oldContainers.start(containers, signal);
        return undefined;
      },
    },
  };
}
