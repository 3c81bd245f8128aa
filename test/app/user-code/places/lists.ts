/** The code by which a server decides what a page can find: the prefix of a list, and the labels of a run. */
import { entity, expose, exposeList, fn } from '../../../../src/app/index.js'
import { andThen, inputOf } from '../misbehaviours.js'
import { cannotOccur, outcome, type Place, SEES, undetectable } from '../place.js'
import { bodyOf, HOOK_CELLS } from './http.js'
import { defineProfile, profileOf, readProfile } from './profile.js'

const authenticate = ({ headers }: Request) => headers.get('user')
const COPIED_INPUT = cannotOccur('it gets a validated copy of what the client has sent')

/** The client lists its own note, and stores the ids that it gets. */
export const listPrefix: Place = {
  name: 'the prefix of a list',
  isAsync: false,
  define(code) {
    const Note = entity(
      'note',
      { shards: 1, initialState: (user) => ({ user }), events: {}, indexes: { mine: { on: ['user'] } } },
      { createdBy: 'any', commands: { create() {} } },
    )
    const list = exposeList(Note, 'mine', {
      prefix: ({ caller }) => andThen(code(inputOf(caller)), ({ tags }) => [tags[0]!] as const),
      authorize: 'everybody',
    })
    return {
      modules: [defineProfile(), Note],
      http: { expose: [list], authenticate },
      async run(client, user) {
        await client.app.entity(Note, user).create()
        const page = await bodyOf(await client.fetch('/-/lists/note/mine', { headers: { user } }))
        await profileOf(client, user).set!({ tags: (page as { rows: { id: string }[] }).rows.map(({ id }) => id) })
      },
      read: readProfile,
    }
  },
  cells: {
    ...HOOK_CELLS,
    'never returns': outcome('the request fails', SEES.promise, 'nothing'),
    'acts after its timeout': cannotOccur('it must be synchronous'),
    'mutates its input': COPIED_INPUT,
    'mutates a module constant': undetectable('only the strings and numbers of its result are used'),
    'returns something unstorable': outcome('the request fails', /^500.*none of them missing/s, 'nothing'),
    'returns something huge': outcome('the request fails', /^413/, 'nothing'),
  },
}

/** The client starts a run, and stores the label that it has got. */
export const runLabels: Place = {
  name: 'the labels hook',
  isAsync: true,
  define(code) {
    const job = fn('job', { shards: 1 }, () => {})
    const exposure = expose(job, {
      labels: ({ caller }) => andThen(code(inputOf(caller!)), ({ tags }) => ({ user: tags[0]! })),
      authorize: 'everybody',
      authorizeId: ({ caller, id }) => id === caller,
    })
    return {
      modules: [defineProfile(), job],
      http: { expose: [exposure], authenticate },
      async run(client, user) {
        await bodyOf(await client.fetch(`/-/runs/job/${user}`, { method: 'PUT', headers: { user } }))
        const { labels = {} } = await client.app.getRun(job, user).describe()
        await profileOf(client, user).set!({ tags: Object.values(labels) })
      },
      read: readProfile,
    }
  },
  cells: {
    ...HOOK_CELLS,
    'mutates its input': COPIED_INPUT,
    'mutates a module constant': undetectable('only the strings of its result are used'),
    'returns something unstorable': outcome('the request fails', /^503.*the label user/s, 'nothing'),
    'returns something huge': outcome('the request fails', /^503.*1024 bytes/s, 'nothing'),
  },
}
