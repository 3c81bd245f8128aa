import { relative } from 'node:path'
import { type Command, Option } from 'commander'
import { quoteForShell } from '../../src/common/base/shell.js'
import { localCommand } from '../command.js'
import type { Context } from '../context.js'
import { createProject } from '../new/project.js'
import { TEMPLATES, type TemplateName } from '../new/templates.js'
import { writeLine } from '../output/terminal.js'

export function newCommand({ terminal }: Context): Command {
  const list = Object.entries(TEMPLATES).map(([name, { summary }]) => `  ${name.padEnd(9)} ${summary}`)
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
