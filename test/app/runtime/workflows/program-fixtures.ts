import { type Run, task, type WorkflowContext, type WorkflowOptions, workflow } from '../../../../src/app/index.js'
import { setAppFormat } from '../entities/fixtures.js'
import { type Scenario, Wallet, withHost } from './fixtures.js'

/** A workflow under test. Its steps add to `effects`, and can take virtual time with `pause`. */
export type Program = (ctx: WorkflowContext, world: World) => Promise<unknown>

interface World {
  readonly effects: string[]
  pause(duration: number): Promise<void>
}

let effects: string[] = []

export const note = task('note', (_, effect: string, ..._rest: unknown[]) => void effects.push(effect))
export const forever = workflow('forever', { shards: 1 }, (ctx) => ctx.waitForSignal('end'))
export const blocks = task(
  'blocks',
  ({ signal }) => new Promise<void>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason))),
)

/** Starts a run of `program`, and calls `body` a second later. */
export function withProgram(
  program: Program,
  body: (fixture: Scenario & World & { run: Run }) => Promise<void>,
  { format, ...options }: WorkflowOptions & { format?: number } = {},
): Promise<void> {
  let world: World
  const main = workflow('main', { shards: 1, ...options }, (ctx) => program(ctx, world))
  return withHost([main, note, forever, blocks, Wallet], async (scenario) => {
    effects = []
    world = { effects, pause: (duration) => scenario.cluster.clock.sleep(duration) }
    if (format !== undefined) await setAppFormat(scenario.cluster, format)
    const run = await scenario.app.start(main, null)
    await world.pause(1_000)
    await body({ ...scenario, ...world, run })
  })
}
