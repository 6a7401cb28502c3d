// Notes the events that follow from comparing a pass with the previous one.
import { driverOf } from '#model/core/drivers.ts';
import { crashNote, eventsOfPass, type LastPass, lastPassOf, newCrashes } from '#plan/loops/node/events.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { brokenFileEvents } from '#plan/core/event.ts';
import type { EventRecorder } from '#store/events.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import type { OutputRedactor } from '#agent/secrets/app-output.ts';

const outputPatienceMs = 2000;

/** Notes changes of the node and its instances, crashes, and damaged state files. */
export class PassEvents implements Part {
  readonly #interfaces: AgentInterfaces;
  readonly #events: EventRecorder;
  readonly #redactor: OutputRedactor;
  #previous: LastPass | undefined;

  constructor(interfaces: AgentInterfaces, events: EventRecorder, redactor: OutputRedactor) {
    this.#interfaces = interfaces;
    this.#events = events;
    this.#redactor = redactor;
  }

  follow({ snapshot, work }: PassResult): void {
    this.#events.note(eventsOfPass(this.#previous, snapshot, work));
    this.#events.note(brokenFileEvents({ kind: 'node', id: snapshot.nodeId }, this.#interfaces.files.takeBroken()));
    for (const instance of newCrashes(this.#previous, work)) void this.#noteCrash(instance, snapshot);
    this.#previous = lastPassOf(this.#previous, snapshot, work);
  }

  /** Adds the app's last output without its secrets, if the engine returns it within 2 s. */
  async #noteCrash(work: LocalInstance, snapshot: NodeSnapshot): Promise<void> {
    const driver = driverOf(work.assignment);
    const unit = work.unit.known ? work.unit.value : undefined;
    const engine = driver && this.#interfaces.engines[driver];
    const printed = engine && unit ? engine.output(unit.id).then(({ text }) => text) : Promise.resolve('');
    const silence = this.#interfaces.clock.sleep(outputPatienceMs).then(() => '');
    const output = await Promise.race([printed, silence]).catch(() => '');
    this.#events.note(crashNote(work, snapshot, this.#redactor.outputOf(work.assignment, output)));
  }
}
