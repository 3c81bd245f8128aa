/**
 * The `migrate` hook of a deployed app. It runs in a process of its own that hosts nothing, so it can harm no call. The
 * active release stays unless the new one is accepted, as `test/platform/deploy` shows.
 */
import assert from 'node:assert/strict'
import { cannotOccur, deploy, type Place } from '../place.js'

const PROCESS_ENDS = 'its process runs nothing else, and ends with it'

export const deployHook: Place = {
  name: 'the migrate hook of a deploy',
  isAsync: true,
  cells: {
    'throws a non-error': deploy('the release is refused', async (runner) => {
      assert.match(await runner.check('() => Promise.reject(null)'), /migrate hook.*null/s)
    }),
    'never returns': deploy('it is killed when the deploy times out', async (runner) => {
      assert.match(await runner.check('() => new Promise(() => {})', { hasTimedOut: true }), /was interrupted/)
    }),
    blocks: deploy('it is killed, and the release is refused', async (runner) => {
      const hook = '() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)'
      assert.match(await runner.check(hook, { heartbeatMs: 8_000 }), /migrate hook did not respond/)
    }),
    'leaves a rejection unawaited': deploy('the release is refused, even for a call in flight', async (runner) => {
      const hook = "async (db) => void db.put('half', 1).then(() => db.put('done', 1))"
      assert.match(await runner.check(hook), /migrate did not await a promise/)
    }),
    'acts after its timeout': deploy('it has been killed by then', async (runner) => {
      const hook = "(db) => new Promise((resolve) => setTimeout(resolve, 20_000)).then(() => db.put('late', 1))"
      assert.match(await runner.check(hook, { hasTimedOut: true }), /was interrupted/)
      assert.equal(await runner.db.get('late'), undefined)
    }),
    'mutates its input': cannotOccur(`it gets only a client, and ${PROCESS_ENDS}`),
    'mutates a module constant': cannotOccur(`no other code sees the constant: ${PROCESS_ENDS}`),
    'changes a built-in prototype': deploy('the change ends with its process', async (runner) => {
      assert.equal(await runner.check('async () => void (Object.prototype.isAdmin = true)'), 'accepted')
      assert.equal(await runner.check('async () => { if ({}.isAdmin) throw new Error() }'), 'accepted')
    }),
    'returns something unstorable': deploy('its result is ignored', async (runner) => {
      assert.equal(await runner.check('async () => new WeakMap()'), 'accepted')
    }),
    'returns something huge': deploy('its result is ignored', async (runner) => {
      assert.equal(await runner.check("async () => 'x'.repeat(5_000_000)"), 'accepted')
    }),
    'is changed by a deploy': deploy('each deploy runs its own hook, once', async (runner) => {
      await runner.check("(db) => db.increment('runs', 1)")
      await runner.check("(db) => db.increment('runs', 10)")
      assert.equal(await runner.db.get('runs'), 11)
    }),
  },
}
