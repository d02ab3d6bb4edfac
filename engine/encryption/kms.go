package encryption

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"pegasus/netcore/resolver"
)

// KMS is a key management server with the API of Hadoop and Ranger. It holds a key for the cluster
// that never leaves it, generates keys wrapped with that key, and unwraps them.
type KMS struct {
	URLs []string // of one service, tried in order: http://HOST:9600/kms
	Name string   // of the cluster's key
	// User is the user name for simple authentication. With Kerberos, Do authenticates the request.
	User string
	Do   func(*http.Request) (*http.Response, error)
}

// wrappedByKMS is a key wrapped by the KMS. Binary values are in hexadecimal.
type wrappedByKMS struct {
	Version string `json:"key_version"`
	IV      string `json:"initialization_vector"`
	Key     string `json:"encrypted_key"`
}

// kmsTimeout is the timeout per address. It can delay the start of a server.
const kmsTimeout = 10 * time.Second

func newKMSClient() *http.Client {
	return &http.Client{Transport: &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: resolver.Process.DialContext, DisableKeepAlives: true,
	}}
}

type material struct {
	Material string `json:"material"`
}

// generate asks the KMS for a new key, and returns it wrapped and unwrapped.
func (k *KMS) generate() (*wrappedByKMS, []byte, error) {
	var answer []struct {
		Version string   `json:"versionName"`
		IV      string   `json:"iv"`
		Key     material `json:"encryptedKeyVersion"`
	}
	path := "/v1/key/" + url.PathEscape(k.Name) + "/_eek"
	if err := k.request(http.MethodGet, path, url.Values{"eek_op": {"generate"}, "num_keys": {"1"}}, nil, &answer); err != nil {
		return nil, nil, err
	}
	if len(answer) == 0 || answer[0].Version == "" {
		return nil, nil, fmt.Errorf("the KMS generated no key for %q", k.Name)
	}
	iv, err := unbase64(answer[0].IV)
	key, err2 := unbase64(answer[0].Key.Material)
	if err = errors.Join(err, err2); err != nil {
		return nil, nil, fmt.Errorf("the KMS answered with no key: %w", err)
	}
	w := &wrappedByKMS{Version: answer[0].Version, IV: hex.EncodeToString(iv), Key: hex.EncodeToString(key)}
	plain, err := k.decrypt(w)
	return w, plain, err
}

// decrypt asks the KMS to unwrap a key.
func (k *KMS) decrypt(w *wrappedByKMS) ([]byte, error) {
	iv, err := hex.DecodeString(w.IV)
	key, err2 := hex.DecodeString(w.Key)
	if err = errors.Join(err, err2); err != nil {
		return nil, err
	}
	question := map[string]string{"name": k.Name, "iv": base64.URLEncoding.EncodeToString(iv), "material": base64.URLEncoding.EncodeToString(key)}
	var answer material
	path := "/v1/keyversion/" + url.PathEscape(w.Version) + "/_eek"
	if err := k.request(http.MethodPost, path, url.Values{"eek_op": {"decrypt"}}, question, &answer); err != nil {
		return nil, err
	}
	plain, err := unbase64(answer.Material)
	if err == nil && len(plain) < 16 {
		err = fmt.Errorf("%d bytes", len(plain))
	}
	if err != nil {
		return nil, fmt.Errorf("the KMS answered with no key: %w", err)
	}
	return plain, nil
}

// unbase64 decodes URL-safe base64, with or without padding.
func unbase64(text string) ([]byte, error) {
	return base64.RawURLEncoding.DecodeString(strings.TrimRight(text, "="))
}

// request sends a request to each address in turn until one succeeds.
func (k *KMS) request(method, path string, query url.Values, question, answer any) error {
	var body []byte
	if question != nil {
		var err error
		if body, err = json.Marshal(question); err != nil {
			return err
		}
	}
	if k.User != "" {
		query.Set("user.name", k.User)
	}
	var errs []error
	for _, address := range k.URLs {
		err := k.requestOne(method, strings.TrimRight(address, "/")+path+"?"+query.Encode(), body, answer)
		if err == nil {
			return nil
		}
		errs = append(errs, fmt.Errorf("KMS %s: %w", address, err))
	}
	return errors.Join(errs...)
}

// maxKMSResponse bounds a response, in bytes.
const maxKMSResponse = 1 << 20

func (k *KMS) requestOne(method, address string, body []byte, answer any) error {
	ctx, cancel := context.WithTimeout(context.Background(), kmsTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	do := k.Do
	if do == nil {
		do = newKMSClient().Do
	}
	res, err := do(r)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(io.LimitReader(res.Body, maxKMSResponse))
	if err != nil {
		return err
	}
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %.200q", res.Status, text)
	}
	if err := json.Unmarshal(text, answer); err != nil {
		return errors.New("the response is not a key in JSON") // the text may contain a key
	}
	return nil
}
