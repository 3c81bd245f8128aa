import { setImmediate } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { connect } from '../../src/browser/index.js'
import type { ClientSocket } from '../../src/browser/ports.js'

// A browser sets the state some time before it fires `close`, and logs an error for each frame that is sent in between.
it.each([
  ['OPEN', true],
  ['CLOSING', false],
  ['CLOSED', false],
] as const)('a socket that is %s gets frames: %s', async (state, getsFrames) => {
  const opened = Promise.withResolvers<ClientSocket>()
  const frames: string[] = []
  class Socket implements ClientSocket {
    readonly readyState = WebSocket[state]
    onmessage = null
    onclose = null
    onerror = null
    send = (frame: string) => frames.push(frame)
    close = () => {}

    constructor() {
      opened.resolve(this)
    }
  }
  const client = connect('http://localhost', { WebSocket: Socket })
  const query = client.entity('room', 'a').query('any')

  const socket = await opened.promise
  socket.onmessage!({ data: `1 ${JSON.stringify({ op: 'hello', caller: null })}\n` })
  await setImmediate()
  client.close()

  await expect(query).rejects.toThrow('closed')
  expect(frames.length > 0).toBe(getsFrames)
})
