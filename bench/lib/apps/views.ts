import { entity, expose } from 'holdfast/app'
import { httpOptions as gameOptions } from './realtime.js'

/** A row takes about 100 bytes. */
function newRow(id: number) {
  return {
    id,
    author: `user${id % 97}`,
    text: `Message ${id} is about as long as a line of a chat`,
    at: new Date(id),
    likes: 0,
  }
}

/** The id of a list is its number of rows, and then anything after a dash. */
const List = entity(
  'list',
  {
    initialState: (id) => ({ rows: Array.from({ length: Number.parseInt(id, 10) }, (_, at) => newRow(at)) }),
    events: {
      liked: ({ rows }, at: number) => void rows[at]!.likes++,
      posted({ rows }) {
        rows.push(newRow(rows.at(-1)!.id + 1))
        rows.shift()
      },
    },
  },
  {
    commands: { like: (ctx, at: number) => ctx.emit('liked', at), post: (ctx) => ctx.emit('posted') },
    views: { rows: ({ rows }) => rows },
  },
)

const Swarm = entity(
  'swarm',
  { initialState: () => ({}), events: {} },
  {
    commands: { open() {} },
    live: {
      initialState: () => ({ objects: Array.from({ length: 1_000 }, (_, id) => ({ id, x: id, y: (7 * id) % 1_000 })) }),
      tick(_, { objects }) {
        for (const object of objects) {
          object.x = (object.x + 3) % 1_000
          object.y = (object.y + 1) % 1_000
        }
      },
      views: {
        sight: { perCaller: ({ state, caller }) => ({ caller, objects: state.objects.filter(({ x }) => x < 990) }) },
      },
    },
  },
)

export const httpOptions = {
  ...gameOptions,
  expose: [
    ...gameOptions.expose,
    expose(List, { views: ['rows'], authorize: 'everybody' }),
    expose(Swarm, { commands: ['open'], live: { views: ['sight'] }, authorize: 'everybody' }),
  ],
}
