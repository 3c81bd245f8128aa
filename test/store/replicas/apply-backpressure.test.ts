import { expect, it, vi } from 'vitest'
import { limits } from '../../../src/common/base/limits.js'
import { append, entry } from './followers.js'
import { StoreHarness } from './harness.js'
import { Client, DATA, k, put, write } from './requests.js'

it('a range whose entry waits for LevelDB continues, although other ranges fill the write buffer meanwhile', async () => {
  const harness = await StoreHarness.open({ limits: { latestCacheBytes: 0 } })
  const client = new Client()
  await harness.waitForLeadership(DATA)
  await harness.submitAndWait(client, put('a', 'there'))
  await harness.runFor(100)

  harness.stateGate.close()
  const conditional = write([], { conditions: [{ kind: 'absent', key: k('a') }] })
  harness.submit(client, conditional)
  await harness.runFor(5)
  const writeBuffer = vi.spyOn(harness.state, 'writeBufferBytes', 'get').mockReturnValue(limits.writeBufferBytesMax + 1)
  await harness.runFor(3_000)
  expect(client.outcome(conditional)).toBe('nothing')
  expect(harness.failures).toEqual([])

  harness.stateGate.open()
  await harness.runFor(500)
  expect(client.outcome(conditional)).toBe('nothing')
  writeBuffer.mockRestore()
  await harness.runWhile(() => client.outcome(conditional) === 'nothing', 100)
  expect(client.outcome(conditional)).toBe('CONDITION_FAILED')
})

it('a range applies no further entry, not even in the same loop iteration, once one has filled the write buffer', async () => {
  const harness = await StoreHarness.open({ nodes: 3 })
  const bytes = () => (harness.replica(DATA).applied > 0 ? limits.writeBufferBytesMax + 1 : 0)
  const writeBuffer = vi.spyOn(harness.state, 'writeBufferBytes', 'get').mockImplementation(bytes)
  harness.receive(2, append(2, 1, [entry(1), entry(2), entry(3)], { commit: 3 }))
  await harness.runFor(100)
  expect(harness.replica(DATA).applied).toBe(1)
  writeBuffer.mockRestore()
  await harness.runFor(100)
  expect(harness.replica(DATA).applied).toBe(3)
})
