import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { SourceWatcher } from '../../cli/dev/source-watcher.js'
import { ProjectFolder } from '../support/project-folder.js'

it('reports a new .holdfastignore, which the error about missing assets asks for', async () => {
  const project = new ProjectFolder()
  const onChange = vi.fn()
  const watcher = new SourceWatcher(onChange)
  onTestFinished(() => {
    watcher.close()
    project.remove()
  })
  watcher.add(join(project.path, 'app.ts'))
  project.write('.holdfastignore', '!dist')
  await vi.waitFor(() => expect(onChange).toHaveBeenCalled(), 10_000)
})
