import { type App, entity, RejectedError } from '../../../src/app/index.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import type { World } from '../entities/world.js'
import { ignoreExpectedError } from './graphs.js'

const ROOMS = ['a', 'b']
const BURSTS = 2
const POSTS_PER_BURST = 6
const UNWANTED = 'UNWANTED_NOTICE'
/** The only dead letters that this workload may cause. */
export const EXPECTED_DEAD_LETTER = new RegExp(`^warn: the message room/.* was dead-lettered: ${UNWANTED}`)

type ListName = 'posted' | 'echoed' | 'reminded' | 'noticed'

/**
 * A workload of bursts between two rooms, which fill each other's outboxes. Every post must come back once as an echo,
 * once through a timer, and sometimes as a notice. Some notices are rejected, and an operator resends them during faults.
 */
export class BurstWorkload {
  readonly entity
  readonly #world: World
  readonly #random: SeededRandom
  readonly #acknowledged: number[] = []

  constructor(world: World) {
    const random = world.cluster.random.fork('bursts')
    this.#world = world
    this.#random = random
    const Room = entity(
      'room',
      {
        shards: 2,
        initialState: (): Record<ListName, number[]> => ({ posted: [], echoed: [], reminded: [], noticed: [] }),
        events: { added: (lists, { list, post }: { list: ListName; post: number }) => lists[list].push(post) },
      },
      {
        commands: {
          post(ctx, post: number, padding: string): void {
            ctx.emit('added', { list: 'posted', post })
            ctx.send(Room, ctx.id === 'a' ? 'b' : 'a').echo(ctx.id, post, padding)
            ctx.setTimer(`remind:${post}`, 50)
          },
          echo(ctx, to: string, post: number, _padding: string): void {
            ctx.send(Room, to).record('echoed', post)
            if (hasNotice(post)) ctx.send(Room, to).record('noticed', post)
          },
          record(ctx, list: ListName, post: number): void {
            if (list === 'noticed' && !world.isHealed && random.chance(0.5)) throw new RejectedError(UNWANTED)
            ctx.emit('added', { list, post })
          },
        },
        timers: { remind: (ctx, post): void => ctx.send(Room, ctx.id).record('reminded', Number(post)) },
        views: { lists: (lists) => lists },
      },
    )
    this.entity = Room
  }

  async drive(app: App): Promise<void> {
    const random = this.#random
    const pause = () => this.#world.sleep(random.between(0, this.#world.plan.store.healedMs / BURSTS / 2))
    const actions: Promise<unknown>[] = []
    for (let post = 0; post < BURSTS * POSTS_PER_BURST; post++) {
      if (post % POSTS_PER_BURST === 0) await pause()
      const call = app.entity(this.entity, random.pick(ROOMS)).post(post, '.'.repeat(random.pick([0, 500, 12_000])))
      actions.push(call.then(() => this.#acknowledged.push(post), ignoreExpectedError))
    }
    await pause()
    // Two operators compete for each dead letter.
    await Promise.all([...actions, ...[1, 2].map(() => this.#resendDeadLetters(app).catch(ignoreExpectedError))])
  }

  async unfinishedWork(app: App): Promise<string[]> {
    await this.#resendDeadLetters(app)
    const rooms = await Promise.all(ROOMS.map((id) => app.entity(this.entity, id).query('lists')))
    const sorted = (posts: readonly number[]) => posts.toSorted((a, b) => a - b).join()
    const incomplete = rooms.filter(
      ({ posted, echoed, reminded, noticed }) =>
        echoed.join() !== posted.join() ||
        sorted(reminded) !== sorted(posted) ||
        sorted(noticed) !== sorted(posted.filter(hasNotice)),
    )
    const lost = this.#acknowledged.filter((post) => !rooms.some(({ posted }) => posted.includes(post)))
    return [
      ...incomplete.map((lists) => `a room has ${JSON.stringify(lists)}`),
      ...lost.map((post) => `the acknowledged post ${post} is lost`),
    ]
  }

  async #resendDeadLetters(app: App): Promise<void> {
    for await (const { id, code, reason } of app.listDeadLetters(this.entity)) {
      if (code !== UNWANTED) this.#world.report([`the message ${id} was dead-lettered: ${reason}`])
      else if (await app.resendDeadLetter(id)) this.#world.count('dead letters resent')
    }
  }
}

function hasNotice(post: number): boolean {
  return post % 3 === 0
}
