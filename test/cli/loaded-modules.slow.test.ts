import { join, relative } from 'node:path'
import { expect, it } from 'vitest'
import { root } from '../conventions/project.js'
import { filesLoadedBy } from '../support/loaded-files.js'

/** Runs the tool from its modules, because the files of the bundle do not show what they contain. */
async function modulesLoadedBy(line: string): Promise<string[]> {
  const files = await filesLoadedBy([join(root, 'dist/cli/main.js'), ...line.split(' ')])
  return files.map((file) => relative(join(root, 'dist'), file))
}

it('the general help loads no command, and nothing of the SDK', async () => {
  const modules = await modulesLoadedBy('--help')
  expect(modules).toContain('cli/program.js')
  expect(modules.filter((module) => /^(cli\/commands|src\/(?!common))/.test(module))).toEqual([])
})

it.each(['get', 'start', 'host', 'workflow'])('holdfast %s starts without the runtime of apps', async (command) => {
  const modules = await modulesLoadedBy(`${command} --help`)
  expect(modules).toContain(`cli/commands/${command}.js`)
  expect(modules).not.toContain('src/app/runtime/host/app.js')
})
