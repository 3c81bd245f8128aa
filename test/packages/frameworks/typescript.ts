import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { realClock } from '../../../src/client/real-ports.js'
import { BundleCache } from '../../../src/platform/runner/node/bundle-cache.js'
import { releaseSourceOf } from '../../support/release-source.js'
import { Project } from '../projects.js'

const APP = `const twice = (method: () => number) => () => 2 * method()
class A { @twice get() { return 21 } }
console.log(String(new A().get()))`

export function typeScript7Suite(): void {
  it('deploys standard decorators after the command that the error advises', async () => {
    const project = new Project()
    const cache = new BundleCache({ clock: realClock })
    onTestFinished(() => cache.close().finally(() => project.remove()))
    project.write('app.ts', APP)
    await project.run('npm init -y; npm install --save-dev typescript@7')
    const build = () => releaseSourceOf(join(project.path, 'app.ts'), { cwd: project.path })
    const problem = await build().then(() => 'no error', String)
    await project.run(/`(npm install .*?)`/.exec(problem)?.[1] ?? expect.unreachable(problem))
    const { file } = await cache.fetch(await build(), Promise.resolve())
    expect(await project.run(`node ${file}`)).toBe('42\n')
  })
}
