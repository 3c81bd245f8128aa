/** A schema whose transform is the code. The host runs it for every call, and the HTTP layer runs it before that. */
import { expose, type Schema } from '../../../../src/app/index.js'
import { andThen, type Code, type Input } from '../misbehaviours.js'
import { cannotOccur, outcome, type Place, SEES } from '../place.js'
import { ENTITY_CELLS, saving } from './entity-handlers.js'
import { postProfile } from './http.js'
import { defineProfile, readProfile } from './profile.js'

const NO_CONTEXT = cannotOccur('it gets no context, and must be synchronous')

function schemaOf(code: Code): Schema {
  return { '~standard': { validate: (input) => andThen(code(input as Input), (value) => ({ value })) } }
}

export const schema: Place = {
  name: 'a schema',
  isAsync: false,
  define: (code) => saving(defineProfile({ schema: schemaOf(code) })),
  cells: { ...ENTITY_CELLS, 'acts after its timeout': NO_CONTEXT },
}

export const schemaOverHttp: Place = {
  name: 'a schema, for an HTTP request',
  isAsync: false,
  define(code) {
    const Profile = defineProfile({ schema: schemaOf(code) })
    const http = { expose: [expose(Profile, { commands: ['save' as never], authorize: 'everybody' })] }
    return { modules: [Profile], http, run: postProfile, read: readProfile }
  },
  cells: {
    ...ENTITY_CELLS,
    blocks: outcome('the host is killed, and names the schema', SEES.killed, 'nothing'),
    'acts after its timeout': NO_CONTEXT,
    'mutates its input': outcome('the host still gets the original', SEES.ok, 'own data'),
  },
}
