import { relative } from 'node:path'
import { type Command, Option } from 'commander'
import { quoteForShell } from '../../src/common/base/shell.js'
import { localCommand } from '../command.js'
import type { Context } from '../context.js'
import { createProject } from '../new/project.js'
import { TEMPLATES, type Template, type TemplateName } from '../new/templates.js'
import { writeLine } from '../output/terminal.js'

export function newCommand({ terminal }: Context): Command {
  const list = Object.entries<Template>(TEMPLATES).map(
    ([name, { summary, node }]) => `  ${name.padEnd(9)} ${summary}${node === undefined ? '' : ` (needs Node ${node})`}`,
  )
  return localCommand('new', {
    details: `
Templates:
${list.join('\n')}

The project uses this version of Holdfast. Unless that was installed from a registry, the project
gets a copy of both packages in its folder vendor.`,
    examples: ['holdfast new my-app', 'holdfast new my-game --template arena'],
    json: false,
  })
    .argument('<folder>', 'a new or empty folder, whose name becomes the name of the project')
    .addOption(
      new Option('-t, --template <name>', 'the kind of project').choices(Object.keys(TEMPLATES)).default('minimal'),
    )
    .action(async (folder: string, { template }: { template: TemplateName }) => {
      await createProject(folder, TEMPLATES[template])
      await writeLine(terminal, nextSteps(relative('.', folder), template))
      const note = nodeNote(TEMPLATES[template], process.versions.node)
      if (note !== undefined) await writeLine(terminal, `\n${note}`)
    })
}

function nextSteps(path: string, template: TemplateName): string {
  const steps = [
    ...(path === '' ? [] : [`cd ${quoteForShell(path)}`]),
    'npm install',
    `npm start     # then open http://127.0.0.1:${TEMPLATES[template].port}`,
    'npm test',
  ]
  return `Created ${path || 'a project'} from the template ${template}. Its README.md explains the code. Next:\n\n  ${steps.join('\n  ')}`
}

/** Says which Node a template needs, unless any will do that runs Holdfast. */
export function nodeNote({ node }: Template, running: string): string | undefined {
  if (node === undefined) return undefined
  const need = `This template needs Node ${node} or later, also on the runners to which you deploy it.`
  return Number.parseInt(running, 10) >= node
    ? need
    : `${need} You have Node ${running}, so upgrade before npm install.`
}
