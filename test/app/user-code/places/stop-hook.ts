/** The `onStop` hook of a deployed app. It runs after its host has finished all work, just before the process exits. */
import assert from 'node:assert/strict'
import { cannotOccur, deploy, type Place } from '../place.js'

const PROCESS_ENDS = 'no other code runs after it, and its process ends'

export const stopHook: Place = {
  name: 'the onStop hook of a deployed app',
  isAsync: true,
  cells: {
    'throws a non-error': deploy('it is logged, and the host exits normally', async (runner) => {
      assert.match(await runner.stop('() => Promise.reject(null)'), /onStop failed: null\n.*exited with code 0/s)
    }),
    'never returns': deploy('it is logged after 10 s, and the host exits normally', async (runner) => {
      assert.match(await runner.stop('() => new Promise(() => {})'), /did not finish within 10 s.*exited with code 0/s)
    }),
    blocks: deploy('the host is killed', async (runner) => {
      const hook = '() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)'
      assert.match(await runner.stop(hook, { heartbeatMs: 8_000 }), /did not respond/)
    }),
    'leaves a rejection unawaited': deploy('it is logged, and the hook goes on', async (runner) => {
      const hook =
        "async () => { Promise.reject('lost'); await new Promise((go) => setTimeout(go, 50)); console.log('on') }"
      assert.match(await runner.stop(hook), /onStop failed: 'lost'\non\n.*exited with code 0/s)
    }),
    'acts after its timeout': cannotOccur('its process exits at the timeout'),
    'mutates its input': cannotOccur('it has no input'),
    'mutates a module constant': cannotOccur(PROCESS_ENDS),
    'changes a built-in prototype': cannotOccur(PROCESS_ENDS),
    'returns something unstorable': cannotOccur('its result is not used'),
    'returns something huge': cannotOccur('its result is not used'),
    'is changed by a deploy': cannotOccur('each host runs the hook of its own release'),
  },
}
