// The part of a service from which instances are created.
import type { Service, ServiceRevision } from '#model/core/generated.ts';

/** What a new instance is created from. */
export interface InstanceSpec {
  service: Service;
  revision: string;
  spec: RevisionSpec;
  imageDigest: string | undefined;
}

/** Returns the part of a service that determines its revision; undefined if it is unmanaged. */
export function revisionSpecOf(service: Service): RevisionSpec | undefined {
  if (!service.run) return undefined;
  const { run, ports, protocol, extra_ports, subsets, resources, restart, health } = service;
  return {
    run,
    ports,
    protocol,
    ...(extra_ports && { extra_ports }),
    ...(subsets && { subsets }),
    ...(resources && { resources }),
    ...(restart && { restart }),
    ...(health && { health }),
  };
}

export type RevisionSpec = ServiceRevision['spec'];

/** Checks whether two revisions may run different images. Without a digest, each restart takes what its tag names. */
export function hasOtherImage(...both: Pick<ServiceRevision, 'image_digest' | 'spec'>[]): boolean {
  const images = both.map(
    ({ image_digest: digest, spec }) => digest ?? spec.run.pinned_image ?? `${spec.run.image} ${spec.restart ?? 0}`,
  );
  return new Set(images).size > 1;
}
