// Rules for a service that names an existing unit of systemd. The unit's own file says what runs, as which user, and
// how it stops.
import { addressKindOf, isLoopback, metadataAddresses } from '#model/core/address.ts';
import { calledProtocolOf } from '#model/network/ports.ts';
import { abilitiesOf, driversThat } from '#model/core/drivers.ts';
import type { Run, Service } from '#model/core/generated.ts';
import type { Refuse } from '#model/core/problem.ts';

const unitFileFields = [
  'command',
  'args',
  'env',
  'env_file',
  'secrets',
  'user',
  'volumes',
  'stop_signal',
  'stop_timeout_s',
] as const;

/** Checks the rules for a service that runs an existing systemd unit. */
export function checkUnit(run: Run, service: Service, refuse: Refuse): void {
  const { guest_address: guestAddress, unit } = run;
  if (unit === undefined) {
    if (guestAddress !== undefined)
      refuse('$.run.guest_address', guestAddress, 'unit', 'needs run.unit, which starts the guest');
    return;
  }
  if (!abilitiesOf(run).controlsUnits) {
    const drivers = driversThat(({ controlsUnits }) => controlsUnits === true).join(' or ');
    return refuse('$.run.unit', unit, 'unit', `is for driver ${drivers} only; set run.driver, or leave it out`);
  }
  if (unit.startsWith('photoncloud-'))
    refuse('$.run.unit', unit, 'reserved', 'is a unit of the cluster itself; name another one');
  if (service.kind === 'job') refuse('$.run.unit', unit, 'unit', 'is for services; give the job a command');
  for (const field of unitFileFields)
    if (run[field] !== undefined)
      refuse(`$.run.${field}`, run[field], 'unit', 'has no effect with run.unit; set it in the file of the unit');
  if (service.health?.type === 'command')
    refuse('$.health.type', 'command', 'unit', 'needs run.command; use http, tcp or grpc');
  const ports = [
    ...(calledProtocolOf(service) === undefined ? [] : [{ path: '$.run', port: run.host_port }]),
    ...(service.extra_ports ?? []).map(({ host_port: port }, at) => ({ path: `$.extra_ports[${at}]`, port })),
  ];
  if (guestAddress !== undefined) checkGuest(guestAddress, service, refuse);
  for (const { path, port } of ports) {
    if (guestAddress !== undefined && port !== undefined)
      refuse(`${path}.host_port`, port, 'unit', 'has no effect with run.guest_address; leave it out');
    if (guestAddress === undefined && port === undefined)
      refuse(
        `${path}.host_port`,
        port,
        'required',
        'is missing: name the port at which the unit listens, or set run.guest_address',
      );
  }
  // Otherwise its port keeps two instances off one node.
  if (ports.length > 0 && guestAddress === undefined) return;
  const { placement, replicas = 1, update } = service;
  if (replicas > 1 && placement?.max_per_node !== 1)
    refuse('$.replicas', replicas, 'unit', 'needs placement.max_per_node: 1, because a machine has the unit only once');
  if (update?.order === 'start-first')
    refuse('$.update.order', update.order, 'unit', 'must be stop-first, because a machine has the unit only once');
}

/** Checks that a guest has an address of its own, and a sidecar that passes calls to it. */
function checkGuest(address: string, { mesh_mode: mode }: Service, refuse: Refuse): void {
  // A cloud's metadata service has a grant of its own.
  const isOrdinary = addressKindOf(address) === 'unicast' && !metadataAddresses.ipv4.includes(address);
  if (isLoopback(address) || address === '0.0.0.0')
    refuse('$.run.guest_address', address, 'unit', 'is the machine itself; set run.host_port instead');
  else if (!isOrdinary)
    refuse('$.run.guest_address', address, 'unit', 'is a reserved address; give the guest one of its bridge');
  if (mode === 'none') refuse('$.mesh_mode', mode, 'unit', 'must be agent: the sidecar passes calls to the guest');
}
