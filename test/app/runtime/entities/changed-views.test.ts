import { describe, expect, it } from 'vitest'
import { entity } from '../../../../src/app/index.js'
import { scenario } from './fixtures.js'

function counterWith(label: string) {
  return entity(
    'counter',
    { shards: 1, initialState: () => ({ count: 0 }), events: { added: (state) => void state.count++ } },
    { commands: { add: (ctx) => ctx.emit('added') }, views: { text: ({ count }) => `${label} ${count}` } },
  )
}

describe('a watcher of a view, across a deploy', () => {
  it.each([
    ['gets a changed value', 'new', {}, ['1: old 1', '1: new 1', '2: new 2']],
    ['does not get the same value again', 'old', {}, ['1: old 1', '2: old 2']],
    ['gets a changed value after it has resumed', 'new', { from: 1 }, ['1: new 1', '2: new 2']],
    ['gets nothing but changes after it has resumed', 'old', { from: 1 }, ['2: old 2']],
  ])('%s', (_, label, options, expected) => {
    const Counter = counterWith('old')
    return scenario({ modules: [Counter] }, async ({ app, cluster, hosts }) => {
      const counter = app.entity(Counter, 'a')
      await counter.add()
      const seen: string[] = []
      const read = async () => {
        for await (const update of counter.watch('text', options)) {
          seen.push(`${update.revision}: ${update.value}`)
          if (update.revision === 2) return
        }
      }
      const reading = read()
      await cluster.clock.sleep(500)
      await hosts[0]!.restart({ modules: [counterWith(label)] })
      await cluster.clock.sleep(3_000)
      await counter.add()
      await reading
      expect(seen).toEqual(expected)
    })
  })
})
