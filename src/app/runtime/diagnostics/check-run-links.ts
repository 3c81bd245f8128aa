import type { Holdfast } from '../../../client/types.js'
import { appLimits } from '../../model/entity/limits.js'
import { EntityMachine } from '../../model/entity/machine.js'
import { type EntityKey, type EntityTypeRow, type PendingMessage, shardNumber } from '../../model/entity/rows.js'
import { genericWorkflow } from '../../model/workflow/definitions/definition.js'
import { nextSender } from '../../model/workflow/effects/outgoing.js'
import { skipOtherFormat } from '../../model/workflow/rows/run-format.js'
import {
  actionsOf,
  allSteps,
  hasOutcome,
  isFinished,
  type RunEntityState,
  type RunState,
} from '../../model/workflow/state/run.js'
import { childrenOf } from '../../model/workflow/state/status.js'
import { childId } from '../../model/workflow/steps/children.js'
import { readEntity } from '../base/log.js'

/** A run with its outbox. `name` is `workflow/id`. */
interface StoredRun extends RunEntityState {
  readonly name: string
  readonly messages: readonly PendingMessage[]
}

/**
 * Checks that no step of a workflow run waits for a child run or a reply that will never come, and that no child
 * outlives its parent.
 *
 * A *link* should be known to both sides: the parent waits for the child, and the child has yet to report to the
 * parent. `add` pairs them up. A link that only one side has is merely suspicious, because a message between them may
 * be under way in an outbox. So `finish` reads both runs again.
 */
export class RunLinkCheck {
  readonly #db: Holdfast
  readonly #app: string
  readonly #types: ReadonlyMap<string, EntityTypeRow>
  /** The parent of each child, for the links that have been seen from one side. */
  readonly #unmatched = new Map<string, string>()

  constructor(db: Holdfast, app: string, types: ReadonlyMap<string, EntityTypeRow>) {
    this.#db = db
    this.#app = app
    this.#types = types
  }

  /** Notes the links of a run, and yields the problems that show in the run alone. */
  *add(name: string, run: RunState, messages: readonly PendingMessage[]): Generator<string> {
    for (const child of awaitedChildren({ name, run, messages })) this.#addLink(child, name)
    const { parent } = run
    if (parent !== undefined && isAwaited(run) && this.#types.get(parent.type)?.category === 'workflow')
      this.#addLink(name, `${parent.type}/${parent.id}`)
    if (messages.length === 0 && nextSender(run) !== undefined)
      yield 'it has a message to send, but its outbox is empty'
    for (const step of allSteps(run)) {
      if (
        step.kind === 'command' &&
        step.status === 'running' &&
        step.isSent &&
        !messages.some((message) => message.node === step.number)
      )
        yield `${step.name} waits for a command that is not in the outbox`
    }
  }

  /**
   * Yields the links that are really broken. The runs keep running, so the order of the reads matters. The parent comes
   * first: if its outbox has nothing for the child, the child has already received its start or cancellation. If the
   * child has then ended with an empty outbox, its report has been delivered, and a second read of the parent must show
   * it.
   */
  async *finish(): AsyncGenerator<string> {
    for (const [childName, parentName] of this.#unmatched) {
      const parent = await this.#read(parentName).catch(skipOtherFormat)
      if (parent === undefined) continue
      // A terminated parent may have more messages to send than its outbox holds.
      const isTerminating = parent.run?.status === 'terminated' && parent.messages.length > 0
      if (isTerminating || parent.messages.some(({ type, to }) => `${type}/${to}` === childName)) continue
      const child = await this.#read(childName).catch(skipOtherFormat)
      if (child === undefined) continue
      const isOpen = child.run !== undefined && !isFinished(child.run.status)
      if (!awaitedChildren(parent).includes(childName)) {
        if (isOpen && isAwaited(child.run!))
          yield `${childName}: it is open, but its parent ${parentName} does not wait for it`
      } else if (
        !isOpen &&
        child.messages.length === 0 &&
        awaitedChildren(await this.#read(parentName)).includes(childName)
      )
        yield `${parentName}: it waits for ${childName}, which will never report`
    }
  }

  /** The first side to report a link adds it, and the second removes it. */
  #addLink(child: string, parent: string): void {
    if (!this.#unmatched.delete(child)) this.#unmatched.set(child, parent)
  }

  async #read(name: string): Promise<StoredRun> {
    const [type = ''] = name.split('/', 1)
    const id = name.slice(type.length + 1)
    const key: EntityKey = {
      shard: { app: this.#app, type, number: shardNumber(id, this.#types.get(type)?.shards ?? 1) },
      id,
    }
    const { tail } = await readEntity(this.#db, key)
    const { state, pending } = new EntityMachine(genericWorkflow(type), key, tail, appLimits)
    return { name, ...(state as RunEntityState), messages: [...pending.messages.values()] }
  }
}

/**
 * Whether a child has yet to report its end, so that its parent should be waiting for it. A task's result that arrives
 * late can reopen a child that has already reported, and the parent does not wait for such a child.
 */
function isAwaited(run: RunState): boolean {
  return !hasOutcome(run) && !actionsOf(run).some(({ hasLateResult }) => hasLateResult)
}

function awaitedChildren({ run }: StoredRun): string[] {
  if (run === undefined || run.status === 'terminated') return []
  return allSteps(run).flatMap((step) =>
    (childrenOf(step)?.open ?? []).map((child) => `${step.spec.target}/${childId(run, step.number, child)}`),
  )
}
