// A chat that asks a person before it sends each reply. Any process can continue a thread where another has stopped.
import { AIMessage, type BaseMessage } from '@langchain/core/messages'
import { interrupt, MessagesAnnotation, START, StateGraph } from '@langchain/langgraph'
import type { Holdfast } from 'holdfast'
import { HoldfastSaver } from 'holdfast/langgraph'

export function createChat(db: Holdfast, model: (messages: BaseMessage[]) => Promise<string>) {
  return new StateGraph(MessagesAnnotation)
    .addNode('draft', async ({ messages }) => ({ messages: [new AIMessage(await model(messages))] }))
    .addNode('review', () => ({ messages: interrupt('Send this reply?') ? [] : [new AIMessage('Withdrawn.')] }))
    .addEdge(START, 'draft')
    .addEdge('draft', 'review')
    .compile({ checkpointer: new HoldfastSaver(db) })
}
