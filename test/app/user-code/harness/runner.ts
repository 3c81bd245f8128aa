import { NodeProcesses } from '../../../../src/app/runner/node/processes.js'
import type { Holdfast } from '../../../../src/client/index.js'
import { realClock } from '../../../../src/client/real-ports.js'
import { silentLogger } from '../../../../src/common/base/ports.js'
import type { ProjectFolder } from '../../../support/project-folder.js'
import { releaseSourceOf } from '../../../support/release-source.js'
import type { Runner } from '../place.js'

export function createRunner(db: Holdfast, project: ProjectFolder): Runner {
  const options = { listen: '127.0.0.1', insecure: false, spares: 0, memoryMb: 512 }
  const ports = { db, clock: realClock, logger: silentLogger, logs: { append: async () => {} } }
  return {
    db,
    async check(hook, { hasTimedOut, heartbeatMs = 60_000 } = {}) {
      const lines = [
        "import { defineApp, fn } from 'holdfast/app'",
        "export const greet = fn('greet', () => 'hello')",
        `export default defineApp({ migrate: ${hook} })`,
      ]
      const source = await releaseSourceOf(project.write('app.js', lines.join('\n')))
      const processes = new NodeProcesses({ ...options, ...ports }, { loadMs: 60_000, heartbeatMs })
      try {
        const result = await processes.inspect(source, () => !hasTimedOut)
        return 'error' in result ? result.error : 'accepted'
      } finally {
        await processes.close()
      }
    },
  }
}
