import { expect, it, onTestFinished, vi } from 'vitest'
import { SourceWatcher } from '../../cli/dev/source-watcher.js'
import { bundleApp } from '../../src/platform/deploy/bundle.js'
import { ProjectFolder } from '../support/project-folder.js'

it.each(['dist', 'web/dist', './web/dist/', 'build/web/dist'])('the first build into %s is a change', async (path) => {
  const project = new ProjectFolder()
  const onChange = vi.fn()
  const watcher = new SourceWatcher(onChange)
  onTestFinished(() => {
    watcher.close()
    project.remove()
  })
  project.write('package.json', '{ "name": "desk", "type": "module" }')
  project.write('web/index.html', 'source')
  const app = project.write('app.ts', `export const assets = new URL('${path}', import.meta.url)`)
  await bundleApp(app, { onFile: (file) => watcher.add(file) })

  project.write(`${path}/index.html`, 'built')
  await expect.poll(() => onChange, { timeout: 5_000 }).toHaveBeenCalled()
})
