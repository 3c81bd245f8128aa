import type { App, EntityContext, GraphBuilder, WorkflowContext } from 'holdfast/app'
import { audit, greet, mail, nightly, Room, review } from './definitions.js'

export const handles = async (app: App) => ({
  room: app.entity(Room, 'a'),
  untypedRoom: app.entity('room', 'a'),
  view: await app.entity(Room, 'a').query('all'),
  index: app.index(Room, 'byTopic'),
  page: await app.index(Room, 'byTopic').scanPage(),
  started: await app.start(review, { title: 'a' }),
  run: app.getRun(greet, 'a'),
  untypedRun: app.getRun('review', 'a'),
  runs: app.listRuns({ workflow: review }),
  consumer: app.consumer(audit),
  schedule: app.schedule(nightly),
})

export const senders = (ctx: EntityContext<unknown, unknown>) => ({
  room: ctx.send(Room, 'a'),
  run: ctx.send(review, 'a'),
})

export const steps = (ctx: WorkflowContext) => ({
  room: ctx.call(Room, 'a'),
  run: ctx.send(review, 'a'),
  mail: ctx.run(mail, 'a'),
})

export const refs = (w: GraphBuilder) => ({ room: w.call(Room, 'a'), mail: w.run(mail, 'a'), later: w.after() })
