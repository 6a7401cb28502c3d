// What an operation needs of its caller's machine. A controller asks the caller for it, and never uses its own.
import type { ImagesContext } from '#ops/images/push.ts';
import type { DoctorContext } from '#ops/explain/doctor/diagnose.ts';
import type { OneOffContext } from './jobs/one-off.ts';
import type { StackContext } from './stacks/directories.ts';

export type CallerPorts<Channel> = Partial<
  Pick<StackContext, 'directories'> &
    Pick<ImagesContext, 'findImage'> &
    Pick<OneOffContext<Channel>, 'attach' | 'converse'> &
    Pick<DoctorContext, 'local' | 'fetchRoute'>
>;
