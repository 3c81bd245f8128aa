import { EventEmitter } from 'node:events'
import { setImmediate } from 'node:timers/promises'
import { expect, test, vi } from 'vitest'
import { LazyReflectionService } from '../../../src/server/api/reflection.js'

/** Serves reflection with workers that respond only when the test says so. */
function startService() {
  const workers: EventEmitter[] = []
  const service = new LazyReflectionService(() => {
    workers.push(Object.assign(new EventEmitter(), { postMessage() {}, terminate() {} }))
    return workers.at(-1) as never
  })
  const addService = vi.fn()
  service.addTo({ addService } as never)
  const request = () => {
    const sent: string[] = []
    const stream = { sent, pause() {}, write: (bytes: Buffer) => sent.push(`${bytes}`), end: () => sent.push('end') }
    const call = Object.assign(new EventEmitter(), stream)
    addService.mock.calls[0]![1].v1(call)
    call.emit('data', Buffer.alloc(0))
    return call
  }
  const respond = (worker: number, text: string) => setImmediate(workers[worker]!.emit('message', Buffer.from(text)))
  return { request, respond }
}

test('the late response to a cancelled reflection call does not reach the next caller', async () => {
  const { request, respond } = startService()
  request().emit('cancelled')
  const { sent } = request()
  await respond(0, 'late')
  await respond(1, 'own')
  expect(sent).toEqual(['own'])
})

test('a caller that closes its side right after a reflection request still gets the response', async () => {
  const { request, respond } = startService()
  const call = request()
  call.emit('end')
  await respond(0, 'own')
  expect(call.sent).toEqual(['own', 'end'])
})
