import { entity, RejectedError, type Run, type RunDescription } from '../../../../src/app/index.js'
import { TASK_BRAND } from '../../../../src/app/model/entity/definition.js'
import type { RowKey } from '../../../../src/app/model/entity/rows.js'
import { onlyTasks, type TaskDefinition } from '../../../../src/app/model/workflow/api/task.js'
import { APP_FORMAT } from '../../../../src/common/base/library.js'
import { toLeveledLogger } from '../../../../src/common/base/logger.js'
import { silentLogger } from '../../../../src/common/base/ports.js'
import { type SimulatedAppOptions, type SimulatedHost, simulate } from '../../../../src/testing/index.js'
import { type Fixture, setAppFormat, take } from '../entities/fixtures.js'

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
  const cluster = simulate({ seed: 1, nodes: 1, logger: toLeveledLogger(silentLogger) })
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

/** Calls `start` while the app has this format, and then finalizes the upgrade. */
export async function startIn<T>(format: number, { cluster }: Scenario, start: () => Promise<T>): Promise<T> {
  if (format === APP_FORMAT) return start()
  await setAppFormat(cluster, format)
  const started = await start()
  await setAppFormat(cluster, APP_FORMAT)
  return started
}

/** Lists a run's steps as `name status`. */
export async function stepsOf(run: Run<unknown, never>): Promise<string[]> {
  return (await run.describe()).steps.map(({ name, status }) => `${name} ${status}`)
}

/** The part of a function with which a host only owns its runs. */
export function ownerOf(definition: object): object {
  const { [TASK_BRAND]: _, ...workflow } = definition as Record<symbol, unknown>
  return workflow
}

/** The part of a function with which a host only executes it. */
export function workerOf(definition: object): object {
  return onlyTasks([definition], [(definition as TaskDefinition).id])[0]!
}

/** Waits on virtual time until the run's graph satisfies the condition, and returns that graph. */
export async function descriptionWhen(
  { clock }: Scenario['cluster'],
  run: Run<unknown, never>,
  condition: (description: RunDescription) => boolean,
): Promise<RunDescription> {
  for (let delayMs = 10; ; delayMs = Math.min(2 * delayMs, 5_000)) {
    const description = await run.describe()
    if (condition(description)) return description
    await clock.sleep(delayMs)
  }
}

export function hasStep(name: string, status?: string): (description: RunDescription) => boolean {
  return ({ steps }) => steps.some((step) => step.name === name && step.status === (status ?? step.status))
}

/** Returns the keys of the rows under a prefix. */
export async function keysUnder({ db }: Scenario['cluster'], prefix: RowKey): Promise<RowKey[]> {
  const found: RowKey[] = []
  for await (const { key } of db.scan({ prefix, keysOnly: true })) found.push(key as RowKey)
  return found
}

/** Unlike `result()`, this also waits for the steps that are still open when the function returns. */
export async function untilEnded(run: Run<unknown, never>): Promise<void> {
  await take(Number.POSITIVE_INFINITY, run.output())
}
