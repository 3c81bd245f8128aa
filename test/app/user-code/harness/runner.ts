import { randomUUID } from 'node:crypto'
import type { Holdfast } from '../../../../src/client/index.js'
import { realClock } from '../../../../src/client/real-ports.js'
import { silentLogger } from '../../../../src/common/base/ports.js'
import type { LogLine } from '../../../../src/platform/deploy/logs.js'
import { NodeProcesses } from '../../../../src/platform/runner/node/processes.js'
import type { ProjectFolder } from '../../../support/project-folder.js'
import { releaseSourceOf } from '../../../support/release-source.js'
import type { Runner } from '../place.js'

export function createRunner(db: Holdfast, project: ProjectFolder): Runner {
  const options = { listen: '127.0.0.1', insecure: false, spares: 0, memoryMb: 512 }
  const ports = { db, clock: realClock, logger: silentLogger, logs: { append: async () => {} } }
  const sourceWith = (config: string) => {
    const lines = [
      "import { defineApp, fn } from 'holdfast/app'",
      "export const greet = fn('greet', () => 'hello')",
      `export default defineApp({ ${config} })`,
    ]
    return releaseSourceOf(project.write(`app-${randomUUID()}.js`, lines.join('\n')))
  }
  return {
    db,
    async stop(hook, { heartbeatMs = 60_000 } = {}) {
      const source = await sourceWith(`onStop: ${hook}`)
      const launch = { ...source, id: 1, generation: 1, memoryMb: 512, tasks: null, graceMs: 0 }
      const texts: string[] = []
      const append = async (_: string, lines: readonly LogLine[]) => void texts.push(...lines.map(({ text }) => text))
      const processes = new NodeProcesses({ ...options, ...ports, logs: { append } }, { loadMs: 60_000, heartbeatMs })
      const reason = await new Promise<string>((onExit) => {
        const host = processes.start(launch, { onReady: () => host.stop(), onLoad() {}, onExit })
      })
      await processes.close()
      return [...texts, reason].join('\n')
    },
    async check(hook, { hasTimedOut, heartbeatMs = 60_000 } = {}) {
      const source = await sourceWith(`migrate: ${hook}`)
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
