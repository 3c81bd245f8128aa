// Callers, hosts and deployed releases of 0.2.0 know reruns as replays, and have `w.loop`.

import { expect, expectTypeOf, it } from 'vitest'
import { type GraphBuilder, graph, type Run, task, workflow } from '../../../../src/app/index.js'
import { definitionOf } from '../../../../src/app/model/entity/definition.js'
import { scenario } from '../entities/fixtures.js'
import { loop } from './earlier-builder.js'

type EarlierBuilder = GraphBuilder & { replay: GraphBuilder['rerunInput'] }
type EarlierRun<T> = Run<T> & { replay: Run['rerun'] }

const echo = task('echo', (_, text: string | undefined) => text ?? 'first')

it('receives reruns under the command name that 0.2.0 sends and receives', () => {
  const { commands } = definitionOf(graph('flow', () => {}))
  expect([...commands.keys()].filter((name) => /^re(play|run)$/.test(name))).toEqual(['replay'])
})

it('runs a release that calls w.replay and run.replay', () => {
  const flow = graph('flow', { shards: 1 }, (w) => w.run(echo, (w as EarlierBuilder).replay<string>('again')))
  return scenario({ modules: [echo, flow] }, async ({ app }) => {
    const run = (await app.start('flow')) as EarlierRun<unknown>
    expect(await run.result()).toBe('first')
    await run.replay('again', 'second')
    expect(await run.result()).toBe('second')
  })
})

const count = task('count', (_, n: number) => (n < 5 ? { next: n + 1 } : { done: `counted to ${n}` }))
const round = graph('round', { shards: 1 }, (w, n: number) => w.run(count, n))
const looping = graph('flow', { shards: 1 }, (w) => loop(w, round, 1, { delay: '1s' }))

it('runs a release that calls w.loop, which new code cannot', () => {
  expectTypeOf<GraphBuilder>().not.toHaveProperty('loop')
  return scenario({ modules: [count, round, looping] }, async ({ app }) => {
    expect(await app.invoke(looping)).toBe('counted to 5')
  })
})

it('finishes a stored loop after its workflow has become a durable function', () =>
  scenario({ modules: [count, round, looping] }, async ({ app, cluster, hosts }) => {
    const run = await app.start(looping)
    await cluster.clock.sleep('2s')
    expect((await run.graph()).nodes).toMatchObject([{ type: 'loop', status: 'running' }])
    await hosts[0]!.restart({ modules: [count, round, workflow('flow', { shards: 1 }, async () => 'new')] })
    expect(await run.result({ timeout: '30s' })).toBe('counted to 5')
    expect(await app.invoke('flow')).toBe('new')
  }))
