import { entity, RejectedError, type Run } from '../../../src/app/index.js'
import { type SimulatedAppOptions, type SimulatedHost, simulate } from '../../../src/testing/index.js'
import type { Fixture } from '../host/fixtures.js'

export const Wallet = entity(
  'wallet',
  {
    shards: 1,
    initialState: () => ({ cents: 0 }),
    events: { added: (state, cents: number) => (state.cents += cents) },
  },
  {
    commands: {
      add(ctx, cents: number) {
        if (ctx.state.cents + cents < 0) throw new RejectedError('NO_FUNDS')
        ctx.emit('added', cents)
        return ctx.state.cents
      },
    },
    views: { cents: (state) => state.cents },
  },
)

export interface Scenario extends Fixture {
  /** Starts another host of the app. */
  addHost(modules: readonly object[]): Promise<SimulatedHost>
}

type Options = Pick<SimulatedAppOptions, 'checkReplay' | 'limits' | 'taskLivenessTimeout' | 'shutdownGracePeriod'>

/** Runs `body` against one host with the given definitions, and then checks the stored data. */
export async function withHost(
  modules: readonly object[],
  body: (scenario: Scenario) => Promise<void>,
  options: Options = {},
): Promise<void> {
  const cluster = simulate({ seed: 1, nodes: 1 })
  const addHost = (definitions: readonly object[]) => cluster.host({ name: 'test', modules: definitions, ...options })
  const run = async () => {
    const hosts = [await addHost(modules)]
    await body({ cluster, hosts, addHost, app: await cluster.app({ name: 'test' }) })
  }
  await cluster.run(run, { timeout: '3h' })
  await cluster.verify()
}

/** The options of a host that caches executions and retries faults. */
export const PRODUCTION: Options = { checkReplay: false }

/** Lists a run's steps as `name status`. */
export async function stepsOf(run: Run<unknown, never>): Promise<string[]> {
  return (await run.graph()).nodes.map(({ name, status }) => `${name} ${status}`)
}
