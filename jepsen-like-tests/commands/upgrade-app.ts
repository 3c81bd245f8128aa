// npm run jepsen -- upgrade-app [--nodes N]
import { BASELINE_COMMIT, buildCommit } from '../cluster/builds.js'
import { runCommand } from '../runner/command.js'
import { runAppUpgrade } from '../runs/upgrade-app/run.js'

await runCommand(
  {
    name: 'jepsen -- upgrade-app',
    about:
      'The previous release creates a cluster with TLS, two apps with open work of every kind, and backups. Its nodes and hosts ' +
      'are upgraded while in use, and the backups are restored. The old release must keep serving, all data must be kept, ' +
      'and all open work must finish.',
    settings: { nodes: { value: 3, min: 1, max: 5, about: 'the number of nodes; a slow machine copes better with 1' } },
    secondsMax: () => 1_200,
  },
  async ({ nodes }, scope) =>
    runAppUpgrade({
      scope,
      nodes,
      oldBuild: await buildCommit(BASELINE_COMMIT, scope),
    }),
)
