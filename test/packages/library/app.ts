import { defineApp, expose, exposeList } from 'holdfast/app'
import { z } from 'zod'
import { greet, Room, review, square } from './definitions.js'

export const room = expose(Room, {
  commands: ['note', 'notes'],
  views: ['all', 'me'],
  live: { views: ['x'], input: true },
  authorize: 'everybody',
})
export const rooms = exposeList(Room, 'byTopic', {
  schemas: [z.string()],
  prefix: (_, topic) => [topic],
  authorize: 'everybody',
})
export const reviews = expose(review, {
  operations: ['start', 'result', 'output', 'cancel'],
  signals: ['verdict', 'snooze'],
  updates: ['rename', 'ping'],
  published: ['days'],
  authorize: 'everybody',
  authorizeId: () => true,
})
export const functions = [expose(greet, { authorize: 'everybody' }), expose(square, { authorize: 'everybody' })]
export const empty = defineApp({})
export default defineApp({ expose: [room, rooms, reviews, ...functions] })
