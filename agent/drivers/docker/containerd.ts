// Asks containerd where it keeps Docker's images and containers: with its image store, Docker's own API names neither
// place (ADR 14).
// Guarantees: only reads. Every call has a timeout, and closes its connection.
import { existsSync } from 'node:fs';
import { Client, credentials, Metadata, type ServiceError, status } from '@grpc/grpc-js';
import protobuf from 'protobufjs/light.js';
import { PhotonError } from '#model/core/errors.ts';

/** A part of Docker's answer to `GET /info`. */
export interface ContainerdInfo {
  /** The snapshotter. */
  Driver?: string;
  /** Since API 1.46. */
  Containerd?: { Address?: string; Namespaces?: { Containers?: string } };
}

/** For engines that do not name theirs: the containerd that dockerd starts itself, and that of the system. */
const usualSockets = ['/run/docker/containerd/containerd.sock', '/run/containerd/containerd.sock'];
const timeoutMs = 15_000;

const text = (id: number): protobuf.IField => ({ id, type: 'string' });
const list = (id: number, type: string): protobuf.IField => ({ id, type, rule: 'repeated' });
/** Only the fields that the agent uses. */
const messages = protobuf.Root.fromJSON({
  nested: {
    MountsRequest: { fields: { snapshotter: text(1), key: text(2) } },
    MountsResponse: { fields: { mounts: list(1, 'Mount') } },
    Mount: { fields: { type: text(1), options: list(4, 'string') } },
    PluginsRequest: { fields: { filters: list(1, 'string') } },
    PluginsResponse: { fields: { plugins: list(1, 'Plugin') } },
    Plugin: { fields: { exports: list(5, 'Export') } },
    Export: { fields: { key: text(1), value: text(2) } },
  },
});
const services = { Mounts: 'snapshots.v1.Snapshots', Plugins: 'introspection.v1.Introspection' };

/**
 * Returns the layers of a container, top first; undefined if no containerd of this machine has an overlay of it. Throws
 * `engine_failed`.
 */
export async function snapshotLayers(info: ContainerdInfo, id: string): Promise<string[] | undefined> {
  const answer = await ask<{ mounts: { type: string; options: string[] }[] }>(info, 'Mounts', {
    snapshotter: info.Driver,
    key: id,
  });
  const [mount, ...others] = answer?.mounts ?? [];
  if (mount?.type !== 'overlay' || others.length > 0) return undefined;
  const [upper, lower] = ['upperdir=', 'lowerdir='].map((name) =>
    mount.options.find((option) => option.startsWith(name))?.slice(name.length),
  );
  return upper && lower ? [upper, ...lower.split(':')] : undefined;
}

/** Returns the directory of the unpacked images; undefined if containerd does not name it. Throws `engine_failed`. */
export async function snapshotDirectory(info: ContainerdInfo): Promise<string | undefined> {
  const filters = [`type==io.containerd.snapshotter.v1,id==${info.Driver}`];
  const answer = await ask<{ plugins: { exports: { key: string; value: string }[] }[] }>(info, 'Plugins', { filters });
  return answer?.plugins[0]?.exports.find(({ key }) => key === 'root')?.value;
}

/** Sends a request to containerd; undefined if this process sees no socket of it, or it does not have the object. */
function ask<Answer>(
  { Containerd: own }: ContainerdInfo,
  method: keyof typeof services,
  request: object,
): Promise<Answer | undefined> {
  const socket = (own?.Address ? [own.Address] : usualSockets).find((path) => existsSync(path));
  if (socket === undefined) return Promise.resolve(undefined);
  const client = new Client(`unix:${socket}`, credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 });
  const metadata = new Metadata();
  metadata.set('containerd-namespace', own?.Namespaces?.Containers ?? 'moby');
  return new Promise<Answer | undefined>((resolve, reject) => {
    client.makeUnaryRequest(
      `/containerd.services.${services[method]}/${method}`,
      (value: object) => Buffer.from(messages.lookupType(`${method}Request`).encode(value).finish()),
      (bytes) => messages.lookupType(`${method}Response`).decode(bytes) as Answer,
      request,
      metadata,
      { deadline: Date.now() + timeoutMs },
      (error: ServiceError | null, answer) => {
        if (!error || error.code === status.NOT_FOUND) return resolve(answer);
        const next = 'Check that containerd runs on the node (systemctl status containerd); the agent retries';
        reject(
          new PhotonError('engine_failed', `could not ask containerd at ${socket}: ${error.details}`, {
            cause: error,
            next,
          }),
        );
      },
    );
  }).finally(() => client.close());
}
