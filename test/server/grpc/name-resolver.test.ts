import type { LookupAddress } from 'node:dns'
import dns from 'node:dns/promises'
import { afterEach, expect, it, vi } from 'vitest'
import { plainDialer } from '../../../src/common/grpc/dialer.js'
import { failureSource } from '../../../src/common/grpc/statuses.js'
import { callIdentify } from '../../../src/server/peers/peer-calls.js'
import { ServerFixture } from '../support.js'

const fixture = new ServerFixture()
afterEach(async () => {
  vi.restoreAllMocks()
  await fixture.clear()
})

const identify = (address: string, timeoutMs = 60_000) => callIdentify(address, { timeoutMs, dialer: plainDialer })

it('connection attempts share one pending DNS lookup, and do not cache its result', async () => {
  const node = await (await fixture.node()).start()
  const address = node.peer.replace('127.0.0.1', 'node.test')
  let answer = (_: LookupAddress[]) => {}
  const lookup = vi.spyOn(dns, 'lookup').mockReturnValue(
    new Promise<LookupAddress[]>((resolve) => {
      answer = resolve
    }) as never,
  )
  for (let attempt = 0; attempt < 5; attempt++) await expect(identify(address, 20)).rejects.toThrow(/Deadline/)
  const slowCall = identify(address)
  await vi.waitUntil(() => lookup.mock.calls.length > 0, 60_000)
  expect(lookup).toHaveBeenCalledTimes(1)
  answer([{ address: '127.0.0.1', family: 4 }])
  expect(await slowCall).toMatchObject({ peerAddress: node.peer })

  lookup.mockRejectedValue(Object.assign(new Error('unknown'), { code: 'ENOTFOUND' }))
  const error = await identify(address).catch((thrown) => thrown)
  expect(error.message).toMatch(/node\.test: ENOTFOUND/)
  expect(failureSource(error)).toBe('connection')
})
