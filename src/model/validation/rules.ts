// Applies the rules that JSON Schema can't express, because they concern several fields of a record. Each subject has
// its `rules.ts`.
import { checkGrant } from '#model/grants/rules.ts';
import { calledProtocolOf, hasEveryPort } from '#model/network/ports.ts';
import { checkHealth, checkManagedOnly, checkUpdate } from '#model/apps/rules.ts';
import { checkAssignment, checkRun, checkRunSpec } from '#model/apps/run-rules.ts';
import { checkBackup } from '#model/backups/rules.ts';
import type {
  Assignment,
  ClusterMeta,
  ContainerRange,
  Grant,
  IngressTable,
  MTLSPolicy,
  Node,
  RunSpec,
  Service,
  Stack,
} from '#model/core/generated.ts';
import type { AnyRecord, Kind } from '#model/core/kinds.ts';
import { type Problem, type Refuse, show } from '#model/core/problem.ts';
import { checkRouteOptions } from '#model/ingress/route-option-rules.ts';
import { checkIngress, checkRoutes, checkTls } from '#model/ingress/rules.ts';
import { checkStreams } from '#model/ingress/stream-rules.ts';
import { checkJob } from '#model/jobs/rules.ts';
import {
  checkCluster,
  checkContainerRange,
  checkExtraPorts,
  checkPolicy,
  checkPortless,
  checkUpstreams,
  portForwardCaller,
  reservedService,
} from '#model/network/rules.ts';
import { checkFloatingAddress } from '#model/ingress/floating-address.ts';
import { checkSubsets } from '#model/network/subsets.ts';
import { checkNode } from '#model/nodes/rules.ts';
import { checkConstraints, checkGlobal } from '#model/placement/rules.ts';
import { checkStack } from '#model/stacks/rules.ts';
import { resolveSchema, schemaOf } from './schema.ts';
import { checkReplicated } from '#model/volumes/rules.ts';

const routeFields = Object.keys(
  resolveSchema(schemaOf('service').properties?.['routes']?.items ?? {}).properties ?? {},
);

/** Returns the rules that a record breaks although its schema accepts it. */
export function checkRules(kind: Kind, record: AnyRecord): Problem[] {
  const problems: Problem[] = [];
  const refuse: Refuse = (path, found, rule, message) => problems.push({ path, found: show(found), rule, message });

  switch (kind) {
    case 'service':
      checkService(record as Service, refuse);
      checkBackup(record as Service, refuse);
      break;
    case 'cluster':
      checkCluster(record as ClusterMeta, refuse);
      checkFloatingAddress(record as ClusterMeta, refuse);
      checkBackup(record as ClusterMeta, refuse);
      break;
    case 'stack':
      checkBackup(record as Stack, refuse);
      break;
    case 'grant':
      checkGrant(record as Grant, refuse);
      break;
    case 'node':
      checkNode(record as Node, refuse);
      break;
    case 'assignment':
      checkAssignment(record as Assignment, refuse);
      break;
    case 'run-spec':
      checkRunSpec(record as RunSpec, refuse);
      break;
    case 'ingress':
      checkIngress(record as IngressTable, refuse);
      break;
    case 'container-range':
      checkContainerRange(record as ContainerRange, refuse);
      break;
    case 'policy':
      checkPolicy(record as MTLSPolicy, refuse);
      break;
    default:
    // The schema has all rules of the other kinds.
  }
  return problems;
}

/** Applies all rules for a service that its schema cannot express. */
function checkService(service: Service, refuse: Refuse): void {
  if (service.name === reservedService) {
    refuse(
      '$.name',
      service.name,
      'reserved',
      `${reservedService} is reserved for the mesh on ingress nodes; choose another name`,
    );
  }
  if (service.name === portForwardCaller)
    refuse(
      '$.name',
      service.name,
      'reserved',
      `${portForwardCaller} is reserved for users in policies; choose another name`,
    );
  checkStack(service, refuse);
  if (service.udp_ports && !hasEveryPort(service))
    refuse(
      '$.udp_ports',
      service.udp_ports,
      'stack',
      'are for the containers of a stack with a sidecar, a bridge and no subsets; leave them out',
    );
  checkJob(service, refuse);
  checkGlobal(service, refuse);
  if (service.kind !== 'job' && calledProtocolOf(service) === undefined) checkPortless(service, refuse);
  const version = service.metadata?.['version'];
  if (version !== undefined && version.length > 128) {
    refuse(
      '$.metadata.version',
      version,
      'maxLength',
      `is copied to the instances and must have at most 128 characters; found ${version.length}`,
    );
  }
  checkExtraPorts(service, refuse);
  checkSubsets(service, refuse);
  if (service.run) checkRun(service.run, service, refuse);
  checkUpdate(service, refuse);
  checkReplicated(service, refuse);
  checkManagedOnly(service, refuse);
  checkHealth(service, refuse);
  checkRoutes(service, refuse);
  checkTls(service, refuse);
  checkRouteOptions(service, refuse);
  checkStreams(service, routeFields, refuse);
  checkUpstreams(service, refuse);
  checkConstraints(service, refuse);
}
