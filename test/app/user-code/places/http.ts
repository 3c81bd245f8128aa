/** The code that runs for an HTTP request. Clients get only a status, and the reason goes to the log. */

import assert from 'node:assert/strict'
import { z } from 'zod'
import { expose, fromNodeHandler } from '../../../../src/app/index.js'
import { andThen, type Input, inputOf } from '../misbehaviours.js'
import { type Client, cannotOccur, outcome, type Place, SEES, undetectable } from '../place.js'
import { defineProfile, readProfile } from './profile.js'

const TIMED_OUT = /^503.*hook did not return within 10000 ms/s

export const HOOK_CELLS = {
  'throws a non-error': outcome('the request fails', SEES.nonError, 'nothing'),
  'never returns': outcome('the request fails after 10 s', TIMED_OUT, 'nothing'),
  blocks: outcome('the host is killed, and names the hook', SEES.killed, 'nothing'),
  'leaves a rejection unawaited': outcome('its answer stands, and the host logs it', SEES.strayRejection, 'own data'),
  'acts after its timeout': outcome('its answer is ignored', /^503.*acted late/s, 'nothing'),
  'mutates a module constant': undetectable('it returns only a name or a verdict, so no object of its reaches us'),
  'changes a built-in prototype': outcome('the change is undone, and the request fails', SEES.pollution, 'nothing'),
  'is changed by a deploy': outcome('only new requests use the new code', SEES.ok, 'own data'),
}

export async function bodyOf(response: Response): Promise<unknown> {
  const body = (await response.json()) as { message: string }
  if (response.ok) return body
  throw Object.assign(new Error(body.message), { code: response.status })
}

export async function postProfile(client: Client, user: string): Promise<unknown> {
  const headers = { 'content-type': 'application/json', user }
  const body = JSON.stringify([inputOf(user)])
  return bodyOf(await client.fetch(`/profile/${user}/save`, { method: 'POST', headers, body }))
}

export const authenticate: Place = {
  name: 'authenticate',
  isAsync: true,
  define(code) {
    const Profile = defineProfile({ schema: z.unknown(), save: (ctx) => ctx.emit('saved', { tags: [ctx.caller!] }) })
    const authenticate = ({ headers }: Request) =>
      andThen(code(inputOf(headers.get('user')!)), ({ tags }) => tags[0] ?? (tags as never))
    const http = { expose: [expose(Profile, { commands: ['save' as never], authorize: 'everybody' })], authenticate }
    return { modules: [Profile], http, run: postProfile, read: readProfile }
  },
  cells: {
    ...HOOK_CELLS,
    'mutates its input': cannotOccur("it gets the server's request, whose route and body have already been read"),
    'returns something unstorable': outcome('the request fails', /^400: the caller is undefined/, 'nothing'),
    'returns something huge': outcome('the request fails', /^400: the caller is .*1 to 256 characters/, 'nothing'),
  },
}

export const authorize: Place = {
  name: 'authorize',
  isAsync: true,
  define(code) {
    const Profile = defineProfile({ schema: z.unknown() })
    const authorize = ({ id, input }: { id: string; input?: unknown }) =>
      andThen(code((input as [Input])[0]), ({ tags }) => tags[0] === id || (tags as never))
    const http = { expose: [expose(Profile, { commands: ['save' as never], authorize })] }
    return { modules: [Profile], http, run: postProfile, read: readProfile }
  },
  cells: {
    ...HOOK_CELLS,
    'mutates its input': outcome('the request fails', /^503.*authorize changed its input/s, 'nothing'),
    'returns something unstorable': outcome('anything but true refuses the request', /^403/, 'nothing'),
    'returns something huge': outcome('anything but true refuses the request', /^403/, 'nothing'),
  },
}

const RESULT_IGNORED = cannotOccur('it writes its own response, and its result is ignored')

/** A `node:http` handler of the gateway. It responds with the tags, which the client then stores. */
export const route: Place = {
  name: 'a route of your own',
  isAsync: true,
  needsProcess: true,
  define: (code) => ({
    modules: [defineProfile()],
    http: {
      fetch: fromNodeHandler((request, response) =>
        andThen(code(inputOf(request.url!.slice(1))), ({ tags }) => response.end(JSON.stringify(tags))),
      ),
    },
    async run(client, user) {
      const signal = user.startsWith('never-returns') ? AbortSignal.timeout(200) : null
      const tags = (await bodyOf(await client.fetch(`/${user}`, { signal }))) as string[]
      assert.equal(tags[0], user)
      await client.app.entity('profile', user).set!({ tags })
    },
    read: readProfile,
  }),
  cells: {
    ...HOOK_CELLS,
    'never returns': outcome('its client waits until it gives up', /aborted due to timeout/, 'nothing'),
    'acts after its timeout': cannotOccur('it has none, because it may stream its response'),
    'mutates its input': cannotOccur('the request and the response are its own'),
    'mutates a module constant': undetectable('it writes bytes to its response, so no object of its reaches us'),
    'changes a built-in prototype': outcome('the change is undone and logged', SEES.pollution, 'own data'),
    'returns something unstorable': RESULT_IGNORED,
    'returns something huge': RESULT_IGNORED,
  },
}

/** The `fetch` option of the gateway. Like `route`, it responds with the tags. */
export const fetchRoute: Place = {
  ...route,
  name: 'fetch',
  define(code) {
    const fetch = ({ url }: Request) =>
      andThen(code(inputOf(new URL(url).pathname.slice(1))), ({ tags }) => Response.json(tags))
    return { ...route.define!(code), http: { fetch } }
  },
  cells: {
    ...route.cells,
    'mutates its input': cannotOccur('the request is its own'),
    'changes a built-in prototype': HOOK_CELLS['changes a built-in prototype'],
    'returns something unstorable': cannotOccur('its response is only bytes, which are not stored'),
    'returns something huge': cannotOccur('its response is streamed, and may have any size'),
  },
}
