import { type Run, workflow } from 'holdfast/app'

/** Stands for a language model, whose first connection breaks in mid-sentence. */
const model = {
  calls: 0,
  async complete(prompt: string, { onToken }: { onToken(token: string): void }): Promise<string> {
    const tokens = ['You', ' said: ', prompt]
    model.calls++
    for (const token of model.calls === 1 ? tokens.slice(0, 2) : tokens) onToken(token)
    if (model.calls === 1) throw new Error('the connection was reset')
    return tokens.join('')
  },
}

export const chat = workflow('chat', (ctx, prompt: string) =>
  ctx.step('answer', (step) => model.complete(prompt, { onToken: step.write })),
)

export async function show(run: Run, draw: (text: string) => void): Promise<void> {
  let text = ''
  for await (const event of run.output()) {
    if (event.type === 'chunk') text += event.chunk
    if (event.type === 'reset') text = ''
    draw(text)
  }
}
