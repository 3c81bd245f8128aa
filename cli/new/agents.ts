import { INSTALLED_SERVER, TEMPLATES, type Template } from './templates.js'

const link = (path: string) => `[${path}](${INSTALLED_SERVER}/${path})`
const guide = (name: string) => link(`docs/guides/${name}.md`)

/**
 * Returns a project's AGENTS.md, which coding agents read before they begin.
 *
 * It has pointers, the rules whose breach causes no error, and the commands that check the work. Whatever an error
 * message explains stays out. The file is not updated with the packages, so the pages that it names cannot move.
 */
export function agentsFile({ entry }: Template): string {
  const templates = Object.values<Template>(TEMPLATES)
  const examples = templates.map((each) => `- For ${each.summary}: ${link(each.guide)} and ${link(each.folder)}`)
  return `# Notes for coding agents

This app uses Holdfast, which is probably newer than you are. Do not guess its API: search the installed docs, as in
\`grep -ril idempotencyKey ${INSTALLED_SERVER}/docs\`. [${entry}](${entry}) must export every entity, workflow and function.

- Begin with ${guide('choosing')}. ${link('docs/README.md')} lists all guides, and ${link('docs/reference/errors.md')} the error codes.
- ${link('docs/reference/api-reports')} has every signature. The \`.d.ts\` files in [node_modules/holdfast/dist/src](node_modules/holdfast/dist/src) add defaults and examples.
- For logins and access rules: ${guide('http')}. For jobs, cron and rate limits: ${guide('tasks')}. For tests: ${guide('testing')}.
${examples.join('\n')}

## Rules whose breach can be silent

1. A workflow function is replayed. Put all I/O into \`ctx.step\`.
2. A step can run twice. Give its \`idempotencyKey\` to whatever charges or sends, and discard its streamed output at a \`reset\`. If another run may repeat the work, make the key as in ${guide('payments')}.
3. A step that returns has succeeded. If a library reports a failure in another way, as \`streamText\` of the AI SDK does, throw it.
4. Commands, reducers and views do no I/O, and neither does the callback of \`db.transaction\`, which can run again. Start a workflow with \`ctx.send\`.
5. States, events and open runs outlive a deploy. Before you change or rename them, read ${link('docs/reference/state-changes.md')} and ${guide('changing-workflows')}.
6. \`authorize\` guards only what is in \`expose\`. In \`fetch\` routes and other server code, check the caller yourself.
7. Anybody can get a new cookie. Limit by \`address\` what a guest can store or spend.

## Check your work

\`\`\`sh
npm run typecheck   # Vitest does not check types
npm test            # add a test with simulate(), on virtual time
npx --no-install holdfast --help # commands that inspect the app while \`npm start\` runs, which does not end by itself
\`\`\`
`
}
