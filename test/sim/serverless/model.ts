import { type App, consumer, type Entity, entity, fn, graph, task } from '../../../src/app/index.js'
import type { ScalingSettings } from '../../../src/app/process/define-app.js'
import type { Program, Runtime } from './machine.js'
import { MAX_HOSTS } from './platform.js'

export const SETTINGS: ScalingSettings = { minHosts: 0, maxHosts: MAX_HOSTS, idleTimeoutMs: 2_000, memoryMb: 100 }

/** One execution of user code. For a task it is recorded at the start, and again as `finished`. */
export interface Execution {
  readonly what: 'command' | 'started' | 'finished'
  readonly id: string
  readonly release: number
  readonly generation: number | undefined
  readonly atMs: number
}

interface Variant extends Partial<ScalingSettings> {
  readonly entityVersion?: number
  /** The version of the task that the workflow `approval` runs. */
  readonly taskVersion?: number
}

/** The ways to leave work behind. Each ends with a `finished` execution, about `delayMs` later if it is timed. */
export const CAUSES = {
  timer: (app, id, delayMs) => app.entity('bell', id).arm!(delayMs),
  sleep: (app, id, delayMs) => app.start('job', { id, delayMs, failures: 0 }, { id }),
  message: (app, id) => app.entity('bell', id).forward!(),
  consumer: (app, id) => app.entity('bell', id).note!(),
  task: (app, id) => app.start('job', { id, delayMs: 0, failures: 0 }, { id }),
  retry: (app, id) => app.start('job', { id, delayMs: 0, failures: 1 }, { id }),
} satisfies Record<string, (app: App, id: string, delayMs: number) => Promise<unknown>>

/** An app with every kind of pending work, which records what its code executes. */
export class Model {
  readonly executions: Execution[] = []
  taskMs = 700
  readonly #cluster: { readonly nowMs: number }

  constructor(cluster: { readonly nowMs: number }) {
    this.#cluster = cluster
  }

  program({ entityVersion = 1, taskVersion = 1, ...settings }: Variant = {}): Program {
    return {
      settings: { ...SETTINGS, ...settings },
      load: (runtime) => [...this.#entities(runtime, entityVersion), ...this.#workflows(runtime, taskVersion)],
    }
  }

  find(what: Execution['what'], id: string): Execution[] {
    return this.executions.filter((each) => each.what === what && each.id === id)
  }

  #record({ release, child }: Runtime, what: Execution['what'], id: string): void {
    this.executions.push({ what, id, release, generation: child?.launch.generation, atMs: this.#cluster.nowMs })
  }

  #entities(runtime: Runtime, version: number): object[] {
    const finish = ({ id }: { id: string }) => this.#record(runtime, 'finished', id)
    const Counter = entity(
      'counter',
      { shards: 2, version, initialState: () => ({ count: 0 }), events: { added: (state) => void state.count++ } },
      {
        commands: {
          add: (ctx) => {
            this.#record(runtime, 'command', ctx.id)
            ctx.emit('added')
            return ctx.state.count
          },
          receive: finish,
          describe: () => ({ release: runtime.release, env: runtime.env }),
        },
        views: { count: ({ count }) => count },
      },
    )
    const Bell: Entity = entity(
      'bell',
      { shards: 2, initialState: () => ({}), events: { noted() {} } },
      {
        commands: {
          arm: (ctx, delayMs: number) => ctx.setTimer('ring', delayMs),
          note: (ctx) => ctx.emit('noted'),
          forward: (ctx) => ctx.send(Counter, ctx.id).receive(),
        },
        timers: { ring: finish },
      },
    )
    const options = { source: Bell, partitions: 1, batch: { linger: 700 } }
    return [Counter, Bell, consumer('reader', options, (batch) => batch.map(finish))]
  }

  #workflows(runtime: Runtime, version: number): object[] {
    const work = task('work', { concurrencyPerHost: 2 }, async (ctx, id: string, failures: number) => {
      if (ctx.attempt <= failures) throw new Error('on purpose')
      this.#record(runtime, 'started', id)
      await runtime.sleep(this.taskMs)
      this.#record(runtime, 'finished', id)
    })
    const job = graph('job', { shards: 2 }, (w, input: { id: string; delayMs: number; failures: number }) =>
      (input.delayMs > 0 ? w.after(w.sleep(input.delayMs)) : w).run(work, input.id, input.failures),
    )
    const approve = task('approve', { version }, () => version)
    // A release exports the earlier versions of a child workflow too.
    const votes = Array.from({ length: version }, (_, at) => fn('vote', { shards: 1, version: at + 1 }, () => at + 1))
    const approval = graph('approval', { shards: 1 }, (w) => {
      const signaled = w.after(w.waitForSignal('go'))
      signaled.child(votes.at(-1)!, undefined)
      return signaled.run(approve)
    })
    return [work, job, approve, ...votes, approval]
  }
}
