import { describe, expect, it } from 'vitest'
import { fn, type GraphBuilder, graph, type Run, task } from '../../../../src/app/index.js'
import type { SimulatedCluster } from '../../../../src/testing/index.js'
import { errorOf, scenario } from '../entities/fixtures.js'

const shards = 1
const KINDS = ['map', 'child', 'grandchild', 'compensation', 'each', 'retry'] as const
type Kind = (typeof KINDS)[number]

/** The code of one deploy. Each parent starts a child of the given kind five seconds after its own start. */
function release(taskVersion: number, workflowVersion: number, used: number[]) {
  const options = { shards, version: workflowVersion, onFailure: 'fail' } as const
  const count = task('count', { version: taskVersion, maxAttempts: 1 }, (_, n: number) => {
    used.push(taskVersion)
    if (n < 0 && used.length === 1) throw new Error('down')
    return n
  })
  const round = graph('round', options, (w, n: number) => w.run(count, n))
  const middle = graph('middle', options, (w) => w.child(round, 2))
  const idle = graph('idle', { shards }, (_, n: number) => n)
  const steps: Record<Kind, (w: GraphBuilder) => unknown> = {
    map: (w) => w.after(w.sleep('5s')).map(round, [2, 3]),
    child: (w) => w.after(w.sleep('5s')).child(round, 2),
    grandchild: (w) => w.after(w.sleep('5s')).child(middle, undefined),
    compensation: (w) => w.compensate(w.child(idle, 2)).child(round, 2),
    each: (w) => w.compensate(w.map(idle, [2])).each(round),
    retry: (w) => w.child(round, -1),
  }
  const parent = graph('parent', { shards }, (w, kind: Kind) => {
    steps[kind](w)
    return kind === 'compensation' || kind === 'each' ? w.waitForSignal('never') : undefined
  })
  return { count, children: [round, middle], all: [parent, round, middle, idle, count] }
}

/** Does what makes the run start its next child, if time alone does not. */
async function proceed(cluster: SimulatedCluster, run: Run, kind: Kind): Promise<void> {
  if (kind === 'compensation' || kind === 'each') await run.cancel()
  if (kind === 'retry') await run.retry()
  await cluster.clock.sleep(6_000)
}

function withDeploys(
  first: readonly object[],
  kind: Kind,
  body: (fixture: { run: Run; cluster: SimulatedCluster; deploy(...code: object[]): Promise<void> }) => Promise<void>,
) {
  return scenario({ hosts: 0 }, async ({ app, cluster }) => {
    let host = await cluster.host({ name: 'test', modules: first })
    const run = await app.start('parent', kind)
    await cluster.clock.sleep(1_000)
    const deploy = async (...modules: object[]) => {
      await host.close()
      host = await cluster.host({ name: 'test', modules })
    }
    await body({ run, cluster, deploy })
  })
}

const endOf = (run: Run) => errorOf(run.result({ timeout: '1m' }))
const ENDED = /^(no error|CANCELLED)/

describe.each(KINDS)('a %s that starts after a deploy', (kind) => {
  it('uses the old workflow and task if both versions are hosted', () => {
    const used: number[] = []
    const [v1, v2] = [release(1, 1, used), release(2, 2, used)]
    return withDeploys(v1.all, kind, async ({ run, cluster, deploy }) => {
      await deploy(...v2.all, ...v1.children, v1.count)
      await proceed(cluster, run, kind)
      expect(await endOf(run)).toMatch(ENDED)
      expect([...new Set(used)]).toEqual([1])
    })
  })

  it.each([
    ['raises only the task', [1, 1], [2, 1]],
    ['drops the old workflow', [1, 1], [2, 2]],
  ] as const)('waits for a rollback if the deploy %s', (_, [task1, flow1], [task2, flow2]) => {
    const used: number[] = []
    const [before, after] = [release(task1, flow1, used), release(task2, flow2, used)]
    return withDeploys(before.all, kind, async ({ run, cluster, deploy }) => {
      await deploy(...after.all, before.count)
      await proceed(cluster, run, kind)
      expect(used).not.toContain(task2)
      await deploy(...before.all)
      expect(await endOf(run)).toMatch(ENDED)
      expect([...new Set(used)]).toEqual([task1])
    })
  })
})

describe('a run whose child would use another version', () => {
  const used: number[] = []
  const [v1, v2] = [release(1, 1, used), release(2, 1, used)]
  const errorsOf = async (run: Run) => (await run.describe()).steps.map(({ error }) => error).join()

  it('is stuck, says why, and goes on with the new code only after a retry by name', () =>
    withDeploys(v1.all, 'child', async ({ run, cluster, deploy }) => {
      await deploy(...v2.all, v1.count)
      await cluster.clock.sleep(6_000)
      expect((await run.describe()).status).toBe('stuck')
      expect(await errorsOf(run)).toMatch(/version 2 of the task count, not 1; roll back.*retry round by name/)
      expect(await run.retry()).toBe(0)
      await run.retry('round')
      expect(await endOf(run)).toBe('no error')
      expect(used.at(-1)).toBe(2)
    }))

  it('can be cancelled', () =>
    withDeploys(v1.all, 'map', async ({ run, cluster, deploy }) => {
      await deploy(...v2.all)
      await cluster.clock.sleep(6_000)
      await run.cancel()
      expect(await endOf(run)).toMatch(/^CANCELLED/)
    }))

  it('is stuck after a rollback too', () =>
    withDeploys([...v2.all, v1.count], 'child', async ({ run, cluster, deploy }) => {
      await deploy(...v1.all)
      await cluster.clock.sleep(6_000)
      expect(await errorsOf(run)).toMatch(/version 1 of the task count, not 2/)
    }))

  it('is stuck if the tasks have workers of their own', () =>
    scenario({ modules: [v1.count] }, async ({ app, cluster }) => {
      const owner = await cluster.host({ name: 'test', modules: v1.all.slice(0, -1) })
      const run = await app.start('parent', 'child')
      await owner.close()
      await cluster.host({ name: 'test', modules: v2.all })
      await cluster.clock.sleep(6_000)
      expect(await errorsOf(run)).toMatch(/version 2 of the task count, not 1/)
    }))
})

describe('several versions of a function', () => {
  it('serve new calls with the highest, and the children of open runs with their own', () => {
    const [old, current] = [1, 2].map((version) =>
      fn('tag', { shards, version }, (_, n: number) => `${n}: v${version}`),
    )
    const tags = graph('tags', { shards }, (w) => w.map(old!, [1]))
    return scenario({ modules: [current!, old!, tags] }, async ({ app }) => {
      expect(await app.invoke('tag', 1)).toBe('1: v2')
      expect(await app.invoke(tags)).toEqual(['1: v1'])
    })
  })
})
