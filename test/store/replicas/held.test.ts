import { expect, it, vi } from 'vitest'
import { limits } from '../../../src/common/base/limits.js'
import { Bench } from './bench.js'
import { append, entry } from './followers.js'
import { Client, DATA, k, put, write } from './requests.js'

it('a range whose entry waits for LevelDB continues, although other ranges fill the overlay meanwhile', async () => {
  const bench = await Bench.open({ limits: { latestCacheBytes: 0 } })
  const client = new Client()
  await bench.leads(DATA)
  await bench.ask(client, put('a', 'there'))
  await bench.runFor(100)

  bench.stateGate.close()
  const conditional = write([], { conditions: [{ kind: 'absent', key: k('a') }] })
  bench.submit(client, conditional)
  await bench.runFor(5)
  const overlay = vi.spyOn(bench.state, 'writeBufferBytes', 'get').mockReturnValue(limits.writeBufferBytesMax + 1)
  await bench.runFor(3_000)
  expect(client.said(conditional)).toBe('nothing')
  expect(bench.failures).toEqual([])

  bench.stateGate.open()
  await bench.runFor(500)
  expect(client.said(conditional)).toBe('nothing')
  overlay.mockRestore()
  await bench.runWhile(() => client.said(conditional) === 'nothing', 100)
  expect(client.said(conditional)).toBe('CONDITION_FAILED')
})

it('a range applies no further entry, not even in the same turn, once one has filled the overlay', async () => {
  const bench = await Bench.open({ nodes: 3 })
  const bytes = () => (bench.replica(DATA).applied > 0 ? limits.writeBufferBytesMax + 1 : 0)
  const overlay = vi.spyOn(bench.state, 'writeBufferBytes', 'get').mockImplementation(bytes)
  bench.receive(2, append(2, 1, [entry(1), entry(2), entry(3)], { commit: 3 }))
  await bench.runFor(100)
  expect(bench.replica(DATA).applied).toBe(1)
  overlay.mockRestore()
  await bench.runFor(100)
  expect(bench.replica(DATA).applied).toBe(3)
})
