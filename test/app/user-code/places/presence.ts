/** Nobody waits for a presence handler, so its failures appear in the log. */
import { leasesOf } from '../../../../src/app/runtime/host/app.js'
import { inputOf } from '../misbehaviours.js'
import { type Client, cannotOccur, type Place } from '../place.js'
import { ENTITY_CELLS, emitOutput } from './entity-handlers.js'
import { defineProfile, profileOf, readProfile } from './profile.js'

const cells: Place['cells'] = {
  ...ENTITY_CELLS,
  'mutates its input': cannotOccur('it gets only a string, a copy of `ctx.present`, and the read-only `ctx.state`'),
}

/** Takes a lease on the user's own profile, as a socket that watches it does. */
export async function connect(client: Client, user: string) {
  const address = { type: 'profile', id: user }
  const leases = leasesOf(client.app)
  await profileOf(client, user).create!()
  const lease = leases.acquire(address, { caller: user, isResponsive: () => true, onRefused() {} })
  await leases.whenDelivered(address)
  return lease
}

export const onConnect: Place = {
  name: 'onConnect',
  isAsync: false,
  define: (code) => ({
    modules: [defineProfile({ presence: { onConnect: (ctx, user) => emitOutput(code, ctx, inputOf(user)) } })],
    run: async (client, user) => void (await connect(client, user)),
    read: readProfile,
  }),
  cells,
}

export const onDisconnect: Place = {
  name: 'onDisconnect',
  isAsync: false,
  define: (code) => ({
    modules: [
      defineProfile({ presence: { grace: '1s', onDisconnect: (ctx, user) => emitOutput(code, ctx, inputOf(user)) } }),
    ],
    run: async (client, user) => (await connect(client, user)).release(),
    read: readProfile,
  }),
  cells,
}
