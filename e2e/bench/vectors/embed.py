"""Writes the data of the vector-search benchmark: embeddings of real English sentences.

Usage: embed.py GOROOT DIRECTORY

The sentences are comments in the source of the Go distribution (The Go Authors, BSD-3-Clause).
The model is all-MiniLM-L6-v2 by Sentence Transformers (Apache-2.0), in Xenova's quantized ONNX form.
"""

import random
import re
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import numpy.typing as npt
import onnxruntime
from huggingface_hub import hf_hub_download
from tokenizers import CompiledTokenizer, Tokenizer, Truncation

MODEL = "Xenova/all-MiniLM-L6-v2"
DIMENSIONS = 384
BASE, QUERIES = 100_000, 1_000
# The time to embed a sentence grows with its length.
MIN_WORDS, MAX_WORDS, MAX_TOKENS = 5, 20, 24
BATCH = 32

COMMENT = re.compile(r"(?:^[ \t]*// .*\n)+", re.MULTILINE)
SENTENCE_END = re.compile(r"(?<=[.?!]) ")
WORD = re.compile(r"[A-Za-z][A-Za-z'-]*[.,;:?!]?")


def sentences(source: str) -> Iterator[str]:
    """Yields the sentences in the comments of a Go file that are prose rather than code."""
    for comment in COMMENT.findall(source):
        for sentence in SENTENCE_END.split(" ".join(comment.replace("// ", " ").split())):
            words = sentence.split()[:MAX_WORDS]
            if len(words) >= MIN_WORDS and sum(bool(WORD.fullmatch(w)) for w in words) >= 0.7 * len(words):
                yield " ".join(words)


def corpus(goroot: Path, tokenizer: CompiledTokenizer) -> list[list[int]]:
    """Returns the tokens of distinct sentences, in a random order that is the same in every run."""
    texts: set[str] = set()
    for path in (goroot / "src").rglob("*.go"):
        if path.is_file():
            source = path.read_text(encoding="utf-8", errors="replace")
            if "DO NOT EDIT" not in source[:1000]:
                texts.update(sentences(source))
    # Sentences that differ only in case or after the last token would have the same embedding.
    tokens = sorted({tuple(tokenizer.encode(text).ids) for text in texts})
    if len(tokens) < BASE + QUERIES:
        sys.exit(f"{goroot}/src has {len(tokens)} distinct sentences, but {BASE + QUERIES} are needed")
    return [list(t) for t in random.Random(1).sample(tokens, BASE + QUERIES)]


def embed(tokens: list[list[int]]) -> npt.NDArray[np.float32]:
    """Returns the mean of each sentence's token vectors, scaled to length 1."""
    options = onnxruntime.SessionOptions()
    options.add_session_config_entry("session.intra_op.allow_spinning", "0")
    session = onnxruntime.InferenceSession(hf_hub_download(MODEL, "onnx/model_quantized.onnx"), options)
    vectors = np.empty((len(tokens), DIMENSIONS), dtype=np.float32)
    began, done = time.monotonic(), 0
    # A batch has sentences of one length, so it needs no padding.
    for length in sorted({len(t) for t in tokens}):
        rows = [i for i, t in enumerate(tokens) if len(t) == length]
        for start in range(0, len(rows), BATCH):
            batch = rows[start : start + BATCH]
            ids = np.array([tokens[i] for i in batch], dtype=np.int64)
            inputs = {"input_ids": ids, "attention_mask": np.ones_like(ids), "token_type_ids": np.zeros_like(ids)}
            vectors[batch] = session.run(None, inputs)[0].mean(axis=1)
        done += len(rows)
        print(f"embedded {done} of {len(tokens)} sentences in {time.monotonic() - began:.0f} s", file=sys.stderr)
    vectors /= np.linalg.norm(vectors, axis=1, keepdims=True)
    return vectors


def write_fvecs(path: Path, vectors: npt.NDArray[np.float32]) -> None:
    """Writes each vector after its number of dimensions. The file appears only when it is complete."""
    rows = np.empty((len(vectors), DIMENSIONS + 1), dtype="<f4")
    rows[:, 1:] = vectors
    rows.view("<i4")[:, 0] = DIMENSIONS
    partial = path.with_suffix(".partial")
    rows.tofile(partial)
    partial.rename(path)


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    goroot, directory = Path(sys.argv[1]), Path(sys.argv[2])
    tokenizer = Tokenizer.from_file(hf_hub_download(MODEL, "tokenizer.json"))
    tokenizer.padding = None
    tokenizer.truncation = Truncation(MAX_TOKENS)
    vectors = embed(corpus(goroot, tokenizer.compile()))
    write_fvecs(directory / "query.fvecs", vectors[BASE:])
    write_fvecs(directory / "base.fvecs", vectors[:BASE])


if __name__ == "__main__":
    main()
