import { z } from 'zod'
import { entity, expose, type HttpAccess, RejectedError } from '../../../src/app/index.js'
import type { Clock } from '../../../src/common/base/ports.js'
import type { Ledger } from '../entities/ledger.js'
import type { World } from '../entities/world.js'
import { checkCommandOrder, type IssuedCommand, recordEnd } from './command-order.js'
import type { Page } from './page.js'
import type { Workload } from './workload.js'

const Board = entity(
  'board',
  {
    shards: 1,
    initialState: () => ({ items: [] as string[] }),
    events: { added: (state, id: string) => void state.items.push(id) },
  },
  {
    schemas: { add: [z.string(), z.boolean()] },
    commands: {
      add(ctx, id: string, isRejected: boolean) {
        if (isRejected) throw new RejectedError('NO')
        ctx.emit('added', id)
      },
    },
    views: { items: (state) => state.items },
  },
)

/**
 * Pages send bursts of commands to one list, and players watch it. A command must run at most once and in order, and
 * a view must only ever show a longer start of the final list.
 */
export class CommandWorkload implements Workload {
  readonly #world: World
  readonly #issued: IssuedCommand[] = []
  readonly #unanswered = new Map<IssuedCommand, Page>()
  readonly #seen = new Map<Page, readonly string[]>()

  constructor(world: World) {
    this.#world = world
  }

  definitions(): readonly object[] {
    return [Board]
  }

  /** `authorize` is slow at times, so that a command could overtake the one before. */
  exposures(clock: Clock) {
    const random = this.#world.cluster.random.fork(`authorize ${this.#world.cluster.nowMs}`)
    const authorize = ({ operation }: HttpAccess) => {
      if (operation !== 'command' || random.chance(0.7)) return true
      return new Promise<boolean>((resolve) =>
        clock.setTimer(random.between(0, 400), () => resolve(random.chance(0.9))),
      )
    }
    return [expose(Board, { commands: ['add'], views: ['items'], authorize })]
  }

  play(page: Page): void {
    page.repeat(page.kind === 'kiosk' ? 1_500 : 5_000, () => {
      for (let left = page.random.pick([1, 2, 4]); left > 0; left--) this.#send(page)
      // The reply is lost after the command has run, so only its key can prevent a second run.
      if (page.kind === 'kiosk' && page.random.chance(0.3))
        this.#world.spawn(this.#world.sleep(page.random.between(0, 200)).then(() => page.cutAtClient()))
    })
    if (page.kind !== 'player') return
    this.#seen.set(page, [])
    page.client.entity('board', 'a').watch('items', (items) => this.#onValue(page, items as string[]), { onError() {} })
  }

  *unsettled(ledger: Ledger): Iterable<string> {
    for (const [{ id }, page] of this.#unanswered) if (page.isOpen) yield `the command ${id} has not ended`
    const { length } = appliedIn(ledger)
    for (const [page, items] of this.#seen)
      if (page.isOpen && items.length < length) yield `${page.name} sees ${items.length} of ${length} items`
  }

  async verify(ledger: Ledger): Promise<string[]> {
    const applied = appliedIn(ledger)
    for (const { end } of this.#issued) this.#world.count(`commands ${end}`)
    const misled = [...this.#seen].filter(([, items]) => !startsWith(applied, items))
    return [
      ...checkCommandOrder(this.#issued, applied),
      ...misled.map(([page]) => `${page.name} has seen a list that was never stored`),
    ]
  }

  #send(page: Page): void {
    const command: IssuedCommand = { id: `c${this.#issued.length}`, client: page.name, end: 'unknown' }
    this.#issued.push(command)
    this.#unanswered.set(command, page)
    const reply = page.client.entity('board', 'a').add!(command.id, page.random.chance(0.05))
    this.#world.spawn(recordEnd(command, reply).then(() => this.#unanswered.delete(command)))
  }

  #onValue(page: Page, items: readonly string[]): void {
    if (!startsWith(items, this.#seen.get(page)!)) this.#world.report([`the list of ${page.name} has gone back`])
    this.#seen.set(page, items)
  }
}

function appliedIn(ledger: Ledger): string[] {
  return ledger.commitsOf('board/a').flatMap(({ events = [] }) => events.map(([, id]) => id as string))
}

function startsWith(list: readonly string[], start: readonly string[]): boolean {
  return start.every((item, at) => list[at] === item)
}
