import { runCommand } from '../../../../jepsen-like-tests/runner/command.js'
import { explore } from './explore.js'

await runCommand(
  {
    name: 'sim -- quiescence',
    about:
      'Explores every interleaving of messages, timeouts and faults in a quiescent range with two or three replicas.',
    settings: {
      depth: { value: 4, min: 1, max: 8, about: 'steps after each starting state' },
      faults: { value: 2, min: 0, max: 4, about: 'how many of them may be faults' },
    },
    secondsMax: () => 86_400,
  },
  async ({ depth, faults }) => {
    for (const size of [2, 3]) console.log(`${size} replicas: ${explore({ size, depth, faults })} sequences`)
    return null
  },
)
