import { once } from 'node:events'
import { expect, it } from 'vitest'
import { dial } from '../../../src/platform/runner/node/dial.js'

it.each(['', 'no port', '127.0.0.1:99999'])('the malformed address "%s" only closes its socket', async (address) => {
  const socket = dial(address)
  await once(socket, 'close')
  expect(socket.destroyed).toBe(true)
})
