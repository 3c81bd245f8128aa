/** The code that produces a state when an entity is loaded. If it fails, that entity alone is out of service. */
import { inputOf, type Output } from '../misbehaviours.js'
import { cannotOccur, outcome, type Place, SEES } from '../place.js'
import { defineProfile, profileOf, readProfile } from './profile.js'

const LOADING_CELLS: Place['cells'] = {
  'throws a non-error': outcome('the load fails', SEES.nonError, 'SUSPENDED'),
  'never returns': outcome('the load fails, because it must be synchronous', SEES.promise, 'SUSPENDED'),
  blocks: outcome('the host is killed, and the entity is suspended', /suspended: its code/, 'SUSPENDED'),
  'leaves a rejection unawaited': outcome('the state stands, and the host logs it', SEES.strayRejection, 'own data'),
  'acts after its timeout': cannotOccur('it gets no context, and its result is copied'),
  'mutates its input': outcome('it changes only its own copy', SEES.ok, 'own data'),
  'mutates a module constant': outcome('the load of the next user fails', SEES.sharedObject, 'SUSPENDED'),
  'changes a built-in prototype': outcome('the change is undone, and the load fails', SEES.pollution, 'SUSPENDED'),
  'returns something unstorable': outcome('the load fails', SEES.unstorable, 'SUSPENDED'),
  'returns something huge': outcome('the load fails', SEES.tooLarge, 'SUSPENDED'),
  'is changed by a deploy': outcome('entities that it has run for keep their state', SEES.ok, 'own data'),
}

export const initialState: Place = {
  name: 'initialState',
  isAsync: false,
  define: (code) => ({
    modules: [defineProfile({ initialState: (user) => code(inputOf(user)) as Output, save() {} })],
    run: (client, user) => profileOf(client, user).save!(),
    read: readProfile,
  }),
  cells: { ...LOADING_CELLS, 'mutates its input': cannotOccur('it gets only the id, a string') },
}

export const migration: Place = {
  name: "an entity's migration",
  isAsync: false,
  define: (code) => ({
    earlier: { modules: [defineProfile()], prepare: (app, user) => profileOf({ app }, user).save!(inputOf(user)) },
    modules: [defineProfile({ migration: ({ tags }) => code({ user: tags[0]!, tags }) as Output, save() {} })],
    run: (client, user) => profileOf(client, user).save!().then(() => readProfile(client, user)),
    read: readProfile,
  }),
  cells: {
    ...LOADING_CELLS,
    'returns something huge': outcome('the entity loads, so that a command can shrink it', SEES.tooLarge, 'TOO_LARGE'),
  },
}
