import { spawnSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { basename } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { createTemporaryFolder } from '../../../src/platform/runner/node/temporary-folder.js'
import { ProjectFolder } from '../../support/project-folder.js'

it('a runner deletes the folder of a runner that was killed with its container, but not that of a live one', async () => {
  const parent = new ProjectFolder()
  const live = createTemporaryFolder(parent.path)
  onTestFinished(() => live.remove().then(() => parent.remove()))
  parent.write('holdfast-runner-killed/1/app.mjs', '')
  const code = "net.createServer().listen('holdfast-runner-killed/owner', () => process.kill(process.pid, 'SIGKILL'))"
  spawnSync(process.execPath, ['-e', code], { cwd: parent.path })

  await createTemporaryFolder(parent.path).remove()
  expect(readdirSync(parent.path)).toEqual([basename(live.path)])
})
