/** A cancel or a timeout reaches the same code in a workflow that continues as new, as in the same code in a plain loop. */
import { describe, expect, it } from 'vitest'
import {
  NonRetryableError,
  type Run,
  task,
  type WorkflowContext,
  type WorkflowOptions,
  workflow,
} from '../../../../../src/app/index.js'
import { ownerOf, PRODUCTION, type Scenario, withHost, workerOf } from '../fixtures.js'

const shards = 1
/** Each page takes two seconds, so at this time the third one is under way. */
const DURING_THIRD_PAGE = '5s'
const LARGE = 'x'.repeat(300_000)

/** The outside world of an import, which notes what is done to it. */
class Importer {
  readonly effects: string[] = []
  #clock: Scenario['cluster']['clock'] | undefined
  readonly undo = task('undo', (_, what: string) => void this.effects.push(`undo ${what.slice(0, 6)}`))
  readonly slowTask = task('slow', () => this.#work('task', 3_000))
  readonly watcher = workflow('watcher', { shards }, (ctx) => ctx.sleep('forever', '1d'))
  readonly undoer = workflow('undoer', { shards }, (ctx, what: string) => ctx.run(this.undo, what))
  readonly slowToStop = workflow('slow-to-stop', { shards, cleanupTimeout: '3h' }, async (ctx) => {
    await ctx.sleep('forever', '1d').finally(() => ctx.nonCancellable(() => ctx.sleep('cleanup', '1m')))
  })

  get modules(): object[] {
    return [this.undo, this.slowTask, this.watcher, this.undoer, this.slowToStop]
  }

  connect({ cluster }: Scenario): void {
    this.#clock = cluster.clock
  }

  /** The step ignores its signal, and so succeeds in spite of a cancel. */
  importPage(ctx: Context, page: number) {
    return ctx.step('page', () => this.#work(`page ${page}`, 2_000))
  }

  cleanUp(ctx: Context, what = 'release'): Promise<void> {
    return ctx.nonCancellable(() => ctx.step('cleanup', () => void this.effects.push(what)))
  }

  /** Runs `body`, and cleans up if that throws. */
  async guarded(ctx: Context, body: () => PromiseLike<unknown>): Promise<void> {
    try {
      await body()
    } catch (error) {
      await this.cleanUp(ctx)
      throw error
    }
  }

  #work(what: string, ms: number): Promise<void> {
    this.effects.push(what)
    return new Promise((resolve) => this.#clock!.setTimer(ms, resolve))
  }
}

type Context = WorkflowContext<number>
type Iteration = (ctx: Context, page: number, importer: Importer) => Promise<unknown>
type Form = 'loop' | 'rounds'

function define(form: Form, iteration: Iteration, importer: Importer, options: WorkflowOptions = {}) {
  return workflow('import', { shards, ...options } as object, async (ctx, first: number) => {
    for (let page = first; ; page++) {
      await iteration(ctx, page, importer)
      if (form === 'rounds') return ctx.continueAsNew(page + 1)
    }
  })
}

const ITERATIONS = {
  'a catch block': (ctx, page, it) => it.guarded(ctx, () => it.importPage(ctx, page)),
  'a finally block': (ctx, page, it) => it.importPage(ctx, page).finally(() => it.cleanUp(ctx, `unlock ${page}`)),
  'a catch block that is several rounds away': (ctx, page, it) =>
    page < 3 || page > 6 ? it.guarded(ctx, () => it.importPage(ctx, page)) : it.cleanUp(ctx, `skip ${page}`),
  'a catch block beside a signal handler': (ctx, page, it) => {
    const remove = ctx.onSignal('note', () => {})
    return it.guarded(ctx, () => it.importPage(ctx, page)).finally(remove)
  },
  'a catch block beside a sleep that nothing awaits': (ctx, page, it) => {
    void ctx.sleep('background', '1h')
    return it.guarded(ctx, () => it.importPage(ctx, page))
  },
  'a catch block around a finally block, beside a sleep that nothing awaits': (ctx, page, it) => {
    void ctx.sleep('background', '1h')
    return it.guarded(ctx, () => it.importPage(ctx, page).finally(() => it.cleanUp(ctx, `unlock ${page}`)))
  },
  'a catch block around a finally block, after a timeout has lost a Promise.race': (ctx, page, it) =>
    it.guarded(ctx, async () => {
      await Promise.race([ctx.step('lock', () => {}), ctx.sleep('timeout', '1h')])
      await it.importPage(ctx, page).finally(() => it.cleanUp(ctx, `unlock ${page}`))
    }),
  'a catch block beside children that nothing awaits': (ctx, page, it) => {
    void ctx.child(it.watcher, undefined)
    return it.guarded(ctx, () => it.importPage(ctx, page))
  },
  "a catch block, before an earlier round's child has stopped": (ctx, page, it) => {
    if (page === 0) void ctx.child(it.slowToStop, undefined)
    return it.guarded(ctx, () => it.importPage(ctx, page))
  },
  'a catch block, and then a compensation': (ctx, page, it) =>
    it.guarded(ctx, () => {
      const step = it.importPage(ctx, page)
      return page === 2 ? step.compensate((undo) => undo.run(it.undo, `page ${page}`)) : step
    }),
  'a catch block, and then a compensating child with a large input, several rounds later': async (ctx, page, it) => {
    if (page > 2 && page < 9) return it.cleanUp(ctx, `skip ${page}`)
    await it.guarded(ctx, () => {
      const step = it.importPage(ctx, page)
      return page === 2 ? step.compensate((undo) => undo.child(it.undoer, `page ${page}${LARGE}`)) : step
    })
  },
} satisfies Record<string, Iteration>

interface Stopper {
  readonly options?: WorkflowOptions
  readonly status: string
  /** Starts the run with the id 'a', and stops it during its third page. */
  run(scenario: Scenario): Promise<void>
}

async function startAndWait({ app, cluster }: Scenario, name: string): Promise<Run> {
  const run = await app.start(name, 0, { id: 'a' })
  await cluster.clock.sleep(DURING_THIRD_PAGE)
  return run
}

const STOPPERS: Record<string, Stopper> = {
  'a cancel': {
    status: 'cancelled',
    run: async (scenario) => (await startAndWait(scenario, 'import')).cancel(),
  },
  "a parent's cancel": {
    status: 'cancelled',
    run: async (scenario) => (await startAndWait(scenario, 'parent')).cancel(),
  },
  runTimeout: {
    options: { runTimeout: DURING_THIRD_PAGE },
    status: 'failed',
    run: async (scenario) => void (await startAndWait(scenario, 'import')),
  },
}

async function outcomeOf(form: Form, iteration: Iteration, { options, run }: Stopper) {
  const importer = new Importer()
  const flow = define(form, iteration, importer, options)
  const parent = workflow('parent', { shards }, (ctx, page: number) => ctx.child(flow, page, { id: 'a' }))
  let outcome = { effectsAtOnce: [] as string[], effects: importer.effects, status: '' }
  const stop = async (scenario: Scenario) => {
    importer.connect(scenario)
    await run(scenario)
    await scenario.cluster.clock.sleep('10s')
    const cleanups = importer.effects.filter((effect) => !effect.startsWith('undo'))
    // The run's stored events must lead to the same state.
    await scenario.hosts[0]!.restart()
    await scenario.cluster.clock.sleep(hasSlowChild(iteration) ? '70s' : '5s')
    const { status } = await scenario.app.getRun('import', 'a').describe()
    outcome = { ...outcome, effectsAtOnce: cleanups, status }
  }
  await withHost([flow, parent, ...importer.modules], stop, PRODUCTION)
  return outcome
}

function hasSlowChild(iteration: Iteration): boolean {
  return iteration === ITERATIONS["a catch block, before an earlier round's child has stopped"]
}

describe.each(Object.entries(STOPPERS))('%s during the last step of a round reaches, as in a loop,', (_, stopper) => {
  it.each(Object.entries(ITERATIONS))('%s', async (_, iteration) => {
    const loop = await outcomeOf('loop', iteration, stopper)
    expect(loop.status).toBe(stopper.status)
    expect(loop.effectsAtOnce.at(-1)).toMatch(/release|unlock 3/)
    expect(await outcomeOf('rounds', iteration, stopper)).toEqual(loop)
  })
})

/** Runs `body` with an import in rounds, whose run has the id 'a'. */
function withImport(
  iteration: Iteration,
  body: (context: Scenario & { run: Run; effects: string[] }) => Promise<void>,
  options: WorkflowOptions = {},
): Promise<void> {
  const importer = new Importer()
  return withHost([define('rounds', iteration, importer, options), ...importer.modules], async (scenario) => {
    importer.connect(scenario)
    const run = await scenario.app.start('import', 0, { id: 'a' })
    await body({ ...scenario, run, effects: importer.effects })
  })
}

describe('a cancel between two rounds', () => {
  /** Leaves the run without a worker, once its second round has ended. */
  function withoutWorker(
    iteration: Iteration,
    body: (context: Scenario & { run: Run; effects: string[]; addWorker(): Promise<unknown> }) => Promise<void>,
  ): Promise<void> {
    const importer = new Importer()
    const flow = define('rounds', iteration, importer, { cleanupTimeout: '1m' })
    return withHost([ownerOf(flow)], async (scenario) => {
      importer.connect(scenario)
      const addWorker = () => scenario.addHost([workerOf(flow)])
      const worker = await addWorker()
      const run = await scenario.app.start('import', 0)
      await scenario.cluster.clock.sleep('3s')
      await worker.close()
      await scenario.cluster.clock.sleep('3s')
      expect(await run.journal()).toMatchObject({ round: 2, turns: [] })
      await body({ ...scenario, run, effects: importer.effects, addWorker })
    })
  }

  it('reaches the catch block once the round has a worker', () =>
    withoutWorker(ITERATIONS['a catch block'], async ({ run, cluster, effects, addWorker }) => {
      await run.cancel()
      await addWorker()
      await cluster.clock.sleep('20s')
      expect(effects).toEqual(['page 0', 'page 1', 'release'])
      expect((await run.describe()).status).toBe('cancelled')
    }))

  it('comes after the signals that were sent before it', () => {
    const iteration: Iteration = async (ctx, page, it) => {
      const notes: unknown[] = []
      const remove = ctx.onSignal('note', (note) => void notes.push(note))
      await it.importPage(ctx, page).catch(async (error) => {
        await it.cleanUp(ctx, `release ${notes}`)
        throw error
      })
      remove()
    }
    return withoutWorker(iteration, async ({ run, cluster, effects, addWorker }) => {
      await run.signal('note', 'a')
      await run.signal('note', 'b')
      await run.cancel()
      await addWorker()
      await cluster.clock.sleep('20s')
      expect(effects.at(-1)).toBe('release a,b')
    })
  })

  it('ends the run with a warning if no worker comes within cleanupTimeout', () =>
    withoutWorker(ITERATIONS['a catch block'], async ({ run, cluster }) => {
      await run.cancel()
      await cluster.clock.sleep('70s')
      const warnings = [expect.stringMatching(/may not have finished.*cleanupTimeout/)]
      expect(await run.describe()).toMatchObject({ status: 'cancelled', warnings })
    }))

  const leavesTask: Iteration = (ctx, page, it) =>
    it.guarded(ctx, () => {
      void ctx.run(it.slowTask)
      return it.importPage(ctx, page)
    })

  it('reaches the catch block if the last round still waits for a task', () =>
    withImport(leavesTask, async ({ run, cluster, effects }) => {
      await cluster.clock.sleep('2500ms')
      await run.cancel()
      await cluster.clock.sleep('10s')
      expect(effects.sort()).toEqual(['page 0', 'release', 'task'])
      expect((await run.describe()).status).toBe('cancelled')
    }))

  it('counts the time of that task toward cleanupTimeout', () =>
    withImport(
      leavesTask,
      async ({ run, cluster }) => {
        await cluster.clock.sleep('2300ms')
        await run.cancel()
        await cluster.clock.sleep('1s')
        const warnings = [expect.stringMatching(/cleanupTimeout/)]
        expect(await run.describe()).toMatchObject({ status: 'cancelled', warnings })
      },
      { cleanupTimeout: '100ms' },
    ))
})

describe("a cancel reaches the catch block while a lost race's compensation needs a repair,", () => {
  it.each(['task', 'child'])('if that is a %s', (kind) => {
    const importer = new Importer()
    let isRepaired = false
    const unbook = task('unbook', () => {
      if (!isRepaired) throw new NonRetryableError('the hotel is closed')
      importer.effects.push('unbook')
    })
    const unbooker = workflow('unbooker', { shards }, (ctx) => ctx.run(unbook))
    const loser = async (ctx: Context) => {
      await ctx
        .step('book', () => {})
        .compensate((undo) => (kind === 'task' ? undo.run(unbook) : undo.child(unbooker, undefined)))
      await ctx.sleep('confirmation', '1d')
    }
    const iteration: Iteration = (ctx, _, it) =>
      it.guarded(ctx, () =>
        ctx.race(
          () => loser(ctx),
          () => ctx.sleep('patience', '1s'),
        ),
      )
    return withHost([define('rounds', iteration, importer), unbook, unbooker], async ({ app, cluster }) => {
      const run = await app.start('import', 0)
      await cluster.clock.sleep('3s')
      await run.cancel()
      await cluster.clock.sleep('3s')
      expect(importer.effects).toEqual(['release'])
      isRepaired = true
      await run.retry()
      await cluster.clock.sleep('3s')
      expect(importer.effects).toEqual(['release', 'unbook'])
      expect((await run.describe()).status).toBe('cancelled')
    })
  })
})

it('runTimeout stops a run whose last round still waits for non-cancellable work', () =>
  withImport(
    async (ctx, page, it) => {
      void ctx.nonCancellable(() => ctx.sleep('background', '1m'))
      await it.importPage(ctx, page)
    },
    async ({ run, cluster }) => {
      await cluster.clock.sleep('6s')
      expect((await run.describe()).endingAs).toBe('failed')
    },
    { runTimeout: '5s' },
  ))

it("a cancel reaches the code that awaits a round's own child, and then the next round", () =>
  withImport(
    (ctx, page, it) => {
      if (page === 0) void ctx.child(it.slowToStop, undefined).catch(() => it.effects.push('child stopped'))
      return it.guarded(ctx, () => it.importPage(ctx, page))
    },
    async ({ run, cluster, effects }) => {
      await cluster.clock.sleep('1s')
      await run.cancel()
      await cluster.clock.sleep('70s')
      expect(effects).toEqual(['page 0', 'child stopped', 'release'])
    },
  ))

it('a cancel reaches the catch block after a restart to the first turn', () => {
  const importer = new Importer()
  const waits: Iteration = (ctx, _, it) => it.guarded(ctx, () => ctx.waitForSignal('go'))
  const flow = define('rounds', waits, importer)
  return withHost([ownerOf(flow)], async ({ app, cluster, addHost }) => {
    const worker = await addHost([workerOf(flow)])
    const run = await app.start('import', 0)
    await cluster.clock.sleep('3s')
    await worker.close()
    await run.restart()
    await run.cancel()
    await addHost([workerOf(flow)])
    await cluster.clock.sleep('20s')
    expect(importer.effects).toEqual(['release'])
  })
})

it('a cancel before the first turn of all runs no code', () => {
  const importer = new Importer()
  const flow = define('rounds', ITERATIONS['a catch block'], importer)
  return withHost([ownerOf(flow)], async ({ app }) => {
    const run = await app.start('import', 0)
    await run.cancel()
    expect((await run.describe()).status).toBe('cancelled')
  })
})

describe('a function that swallows its CancelledError', () => {
  const SWALLOWED = expect.stringMatching(/has caught its CancelledError and continued as new/)

  it.each<[string, Iteration, { effects: string[]; round: number }]>([
    [
      'gets no further round if it has cleaned up',
      (ctx, _, it) => ctx.sleep('day', '1d').catch(() => it.cleanUp(ctx)),
      { effects: ['release'], round: 0 },
    ],
    [
      'gets one further round otherwise, which may clean up',
      async (ctx, _, it) => {
        await it.guarded(ctx, () => ctx.step('first', () => {}))
        await ctx.sleep('day', '1d').catch(() => {})
      },
      { effects: ['release'], round: 1 },
    ],
    [
      'gets none either if it has awaited the cancelled step only later',
      async (ctx, _, it) => {
        const day = ctx.sleep('day', '1d')
        await ctx.nonCancellable(() => ctx.sleep('meanwhile', '2s'))
        await day.catch(() => it.cleanUp(ctx))
      },
      { effects: ['release'], round: 0 },
    ],
    ['gets no second one', (ctx) => ctx.sleep('day', '1d').catch(() => {}), { effects: [], round: 1 }],
  ])('%s', (_, iteration, expected) =>
    withImport(iteration, async ({ run, cluster, effects }) => {
      await cluster.clock.sleep('1s')
      await run.cancel()
      await cluster.clock.sleep('5s')
      expect({ effects, round: (await run.journal()).round }).toEqual(expected)
      expect((await run.describe()).status).toBe('cancelled')
    }),
  )

  it('is warned of that', () =>
    withImport(
      (ctx, _, it) => ctx.sleep('day', '1d').catch(() => it.cleanUp(ctx)),
      async ({ run, cluster }) => {
        await cluster.clock.sleep('1s')
        await run.cancel()
        await cluster.clock.sleep('5s')
        expect((await run.describe()).warnings).toEqual([SWALLOWED])
      },
    ))
})

describe('rounds that never notice their cancellation', () => {
  it('end after cleanupTimeout, which spans them all', () =>
    withImport(
      (ctx, page, it) => ctx.nonCancellable(() => it.importPage(ctx, page)),
      async ({ run, cluster, effects }) => {
        await cluster.clock.sleep('1s')
        await run.cancel()
        await cluster.clock.sleep('30s')
        expect(effects).toEqual(['page 0', 'page 1', 'page 2'])
        expect((await run.describe()).status).toBe('cancelled')
      },
      { cleanupTimeout: '4s' },
    ))

  it('end after 1,000 rounds without any step', () =>
    withImport(
      async (ctx, page, it) => page === 0 && it.importPage(ctx, page),
      async ({ run, cluster }) => {
        await cluster.clock.sleep('1s')
        await run.cancel()
        await cluster.clock.sleep('1m')
        const warnings = [expect.stringMatching(/over 1000 steps or rounds/)]
        expect(await run.describe()).toMatchObject({ status: 'cancelled', warnings })
      },
    ))
})
