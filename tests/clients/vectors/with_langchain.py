"""LangChain's vector store for DynamoDB works unchanged. AWS_ENDPOINT_URL names the node."""

from documents import DOCUMENTS, QUERY, embed, expect
from langchain_aws.vectorstores.dynamodb import DynamoDBVectorStore
from langchain_core.embeddings import Embeddings


class BagOfWords(Embeddings):
    def embed_documents(self, texts):
        return [embed(text) for text in texts]

    def embed_query(self, text):
        return embed(text)


def filled_store(**options):
    store = DynamoDBVectorStore(table_name="langchain", embedding=BagOfWords(), **options)
    texts, topics = zip(*DOCUMENTS.values())
    store.add_texts(texts, [{"topic": topic} for topic in topics], ids=list(DOCUMENTS))
    return store


def search(store, **options):
    return lambda: [(doc.id, score) for doc, score in store.similarity_search_with_score(QUERY, **options)]


# CreateTable, with an index over the whole table.
everything = filled_store()
expect(search(everything), "acbd")
expect(search(everything, k=2), "ac")
[best] = everything.similarity_search(QUERY, k=1)
assert (best.page_content, best.metadata) == (QUERY, {"topic": "food"}), best

# UpdateTable adds a second index. The store filters only on its HASH attribute.
by_topic = filled_store(index_name="by-topic", partition_attribute="topic")
expect(search(by_topic, filter={"topic": "tech"}), "cd")
expect(search(by_topic, filter={"topic": "food"}), "ab")
expect(search(by_topic, filter={"topic": "none"}), "")

everything.delete(["a"])
expect(search(everything), "cbd")
expect(search(by_topic, filter={"topic": "food"}), "b")
assert [doc.id for doc in everything.get_by_ids(["b", "never"])] == ["b"]
