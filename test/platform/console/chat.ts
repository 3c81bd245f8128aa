/** An app that can have every kind of problem. */
import {
  type App,
  consumer,
  entity,
  graph,
  NonRetryableError,
  RejectedError,
  schedule,
  task,
} from '../../../src/app/index.js'

/** Stands for the state of the code: a test clears it instead of deploying a fix. */
export const bugs = { isFixed: false }

const model = {
  shards: 4,
  initialState: () => ({ messages: [] as string[] }),
  events: { posted: (s: { messages: string[] }, text: string) => void s.messages.push(text) },
}

export const Inbox = entity('inbox', model, {
  commands: {
    deliver(ctx, text: string) {
      if (!bugs.isFixed) throw new RejectedError('INBOX_FULL')
      ctx.emit('posted', text)
    },
  },
})

/** No host runs this type, unless a test starts one. */
export const Analytics = entity('analytics', model, {
  commands: { track: (ctx, text: string) => ctx.emit('posted', text) },
})

export const Room = entity(
  'room',
  { ...model, expireAfter: '30d' },
  {
    commands: {
      post: (ctx, text: string) => ctx.emit('posted', text),
      pin: (ctx, index: number) => ctx.state.messages[index]!.length,
      remind: (ctx) => ctx.setTimer('digest', 1),
      forget: (ctx) => ctx.cancelTimer('digest'),
      notify(ctx, users: string[]) {
        for (const user of users) ctx.send(Inbox, user).deliver('you were mentioned')
      },
      report: (ctx) => ctx.send(Analytics, 'daily').track('report'),
    },
    timers: {
      digest(ctx) {
        if (!bugs.isFixed) throw new TypeError('the digest has no author')
        ctx.emit('posted', 'digest')
      },
    },
  },
)

export const search = consumer('search', { source: Room, partitions: 1, maxAttempts: 1 }, (batch) => {
  if (!bugs.isFixed && batch.some(({ id }) => id === 'emoji')) throw new Error('cannot tokenize this')
})

export const upload = task('upload', (_, room: string) => {
  if (!bugs.isFixed && room === 'lobby') throw new NonRetryableError('the bucket does not exist')
})
export const exportRoom = graph('export-room', (w, room: string) => w.run(upload, room))
export const exportAll = graph('export-all', (w, rooms: string[]) => w.map(exportRoom, rooms))
export const backup = graph('backup', { onFailure: 'fail' }, (w, room: string) => w.run(upload, room))
export const nightly = schedule('nightly', { cron: '0 3 2 1 *', input: 'lobby' }, backup)

export const modules = [Room, Inbox, search, upload, exportRoom, exportAll, backup, nightly]

/** Each of these leads to one kind of problem. */
export const causes = {
  timer: (app: App) => app.entity(Room, 'lobby').remind(),
  outbox: (app: App) => app.entity(Room, 'sales').report(),
  deadLetter: (app: App) => app.entity(Room, 'lobby').notify(['ann', 'bob', 'eve', 'joe']),
  stuckRun: (app: App) => app.start(exportRoom, 'lobby', { id: 'export-7' }),
  failedCommit: (app: App) => app.entity(Room, 'emoji').post('🙂'),
  schedule: (app: App) => app.schedule(nightly).trigger(),
}
