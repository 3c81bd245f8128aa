// npm run jepsen -- upgrade [--from COMMIT] [--ci]
import { buildCommit } from '../cluster/builds.js'
import { runCommand } from '../runner/command.js'
import { upgrade } from '../runs/upgrade.js'

/** 0.1.0, see CHANGELOG.md. */
const LAST_RELEASE = '636d1bf'

await runCommand(
  {
    name: 'jepsen -- upgrade',
    about:
      'Upgrades three nodes of an older build one by one, takes them back, and upgrades them again, under clients and hosts of ' +
      'both builds: no call may fail. Then closes the way back, and sees the older build refuse to start.',
    settings: {
      from: { value: LAST_RELEASE, about: 'commit of the older build, which must know no users' },
      calls: { value: 1_000, min: 1, max: 1_000_000, about: 'checked calls after each restart' },
      'deadline-ms': { value: 5_000, min: 100, max: 60_000, about: 'of each call' },
      ci: 'a short form: a tenth of the calls, deadlines of a minute, one node goes back, no snapshots',
    },
    secondsMax: ({ calls }) => 1_200 + calls / 10,
  },
  async ({ from, calls, 'deadline-ms': timeoutMs, ci }, scope) => {
    const old = await buildCommit(from, scope)
    return upgrade({
      scope,
      old,
      isShort: ci,
      ...(ci ? { calls: calls / 10, timeoutMs: 60_000 } : { calls, timeoutMs }),
    })
  },
)
